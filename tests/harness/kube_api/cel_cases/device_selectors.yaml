- cel: device.driver == 'a'
  answer: []
- cel: device.driver
  answer: ["spec.selectors[0].cel.expression: Invalid value: \"device.driver\": must evaluate to bool or the unknown type, not string"]
- cel: device.nope
  answer: ["spec.selectors[0].cel.expression: Invalid value: \"device.nope\": compilation failed: ERROR: <input>:1:7: undefined field 'nope'\n | device.nope\n | ......^"]
- cel: "device.attributes['a'].b"
  answer: []
- cel: "device.attributes['a']"
  answer: ["spec.selectors[0].cel.expression: Invalid value: \"device.attributes['a']\": must evaluate to bool or the unknown type, not map(string, google.protobuf.Any)"]
- cel: dyn(true)
  answer: ["spec.selectors[0].cel.expression: Invalid value: \"dyn(true)\": must evaluate to bool or the unknown type, not dyn"]
- cel: "device.attributes['a'].b.matches('a+')"
  answer: []
- cel: "device.capacity['a'].b.isGreaterThan(quantity('1'))"
  answer: []
- cel: "device.capacity['a'].b > 1"
  answer: ["spec.selectors[0].cel.expression: Invalid value: \"device.capacity['a'].b > 1\": compilation failed: ERROR: <input>:1:24: found no matching overload for '_>_' applied to '(kubernetes.Quantity, int)'\n | device.capacity['a'].b > 1\n | .......................^"]
- cel: "cel.bind(a, device.attributes['a'], a.b && a.c.isLessThan(semver('1.0.0')))"
  answer: []
- cel: device.allowMultipleAllocations
  answer: ["spec.selectors[0].cel.expression: Invalid value: \"device.allowMultipleAllocations\": compilation failed: ERROR: <input>:1:7: undefined field 'allowMultipleAllocations'\n | device.allowMultipleAllocations\n | ......^"]
- cel: "device.attributes.all(a, device.attributes.all(b, device.attributes.all(c, device.attributes.all(d, true))))"
  answer: ["spec.selectors[0].cel.expression: Forbidden: too complex, exceeds cost limit"]
- cel: int('a') == 1
  answer: ["spec.selectors[0].cel.expression: Internal error: program instantiation failed: type conversion error from 'string' to 'int'"]
