- cel: 1 +
  answer: "1:4: Syntax error: mismatched input '<EOF>' expecting {'[', '{', '(', '.', '-', '!', 'true', 'false', 'null', NUM_FLOAT, NUM_INT, NUM_UINT, STRING, BYTES, IDENTIFIER}"
- cel: a b
  answer: "1:3: Syntax error: extraneous input 'b' expecting <EOF>"
- cel: a = 1
  answer: "1:3: Syntax error: token recognition error at: '= '\n1:5: Syntax error: extraneous input '1' expecting <EOF>"
- cel: "'abc"
  answer: "1:1: Syntax error: token recognition error at: ''abc'\n1:5: Syntax error: mismatched input '<EOF>' expecting {'[', '{', '(', '.', '-', '!', 'true', 'false', 'null', NUM_FLOAT, NUM_INT, NUM_UINT, STRING, BYTES, IDENTIFIER}"
- cel: a.
  answer: "1:3: Syntax error: no viable alternative at input '.'"
- cel: (1
  answer: "1:3: Syntax error: missing ')' at '<EOF>'"
- cel: "[1,,]"
  answer: "1:4: Syntax error: extraneous input ',' expecting ']'"
- cel: if
  answer: "1:1: reserved identifier: if"
- cel: object.in
  answer: "1:8: Syntax error: no viable alternative at input '.in'\n1:10: Syntax error: mismatched input '<EOF>' expecting {'[', '{', '(', '.', '-', '!', 'true', 'false', 'null', NUM_FLOAT, NUM_INT, NUM_UINT, STRING, BYTES, IDENTIFIER}"
- cel: 1 & 2
  answer: "1:3: Syntax error: token recognition error at: '& '\n1:5: Syntax error: extraneous input '2' expecting <EOF>"
- cel: "'\\q'"
  answer: "1:1: Syntax error: token recognition error at: ''\\q'\n1:4: Syntax error: token recognition error at: '''\n1:5: Syntax error: mismatched input '<EOF>' expecting {'[', '{', '(', '.', '-', '!', 'true', 'false', 'null', NUM_FLOAT, NUM_INT, NUM_UINT, STRING, BYTES, IDENTIFIER}"
- cel: "99999999999999999999"
  answer: "1:1: invalid int literal"
- cel: "-99999999999999999999"
  answer: "1:1: invalid int literal"
- cel: 1e999
  answer: "1:1: invalid double literal"
- cel: object.`a-b`
  answer: "1:8: unsupported syntax: '`'"
- cel: "true ? 1"
  answer: "1:9: Syntax error: mismatched input '<EOF>' expecting ':'"
- cel: "{1}"
  answer: "1:3: Syntax error: mismatched input '}' expecting ':'"
- cel: a.b/c
  answer: "1:1: undeclared reference to 'a' (in container '')\n1:5: undeclared reference to 'c' (in container '')"
- cel: "f(,)"
  answer: "1:3: Syntax error: extraneous input ',' expecting {'[', '{', '(', ')', '.', '-', '!', 'true', 'false', 'null', NUM_FLOAT, NUM_INT, NUM_UINT, STRING, BYTES, IDENTIFIER}"
- cel: 1)
  answer: "1:2: Syntax error: extraneous input ')' expecting <EOF>"
- cel: a and b
  answer: "1:3: Syntax error: mismatched input 'and' expecting <EOF>"
- cel: "#"
  answer: "1:1: Syntax error: token recognition error at: '#'\n1:2: Syntax error: mismatched input '<EOF>' expecting {'[', '{', '(', '.', '-', '!', 'true', 'false', 'null', NUM_FLOAT, NUM_INT, NUM_UINT, STRING, BYTES, IDENTIFIER}"
- cel: é
  answer: "1:1: Syntax error: token recognition error at: 'é'\n1:2: Syntax error: mismatched input '<EOF>' expecting {'[', '{', '(', '.', '-', '!', 'true', 'false', 'null', NUM_FLOAT, NUM_INT, NUM_UINT, STRING, BYTES, IDENTIFIER}"
- cel: "true &&\n  nope"
  answer: "2:3: undeclared reference to 'nope' (in container '')"
- cel: "'é' + 1"
  answer: "1:5: found no matching overload for '_+_' applied to '(string, int)'"
- cel: 1 // one
  answer: "1"
- cel: has(object)
  answer: "1:5: invalid argument to has() macro"
- cel: "has(object['a'])"
  answer: "1:11: invalid argument to has() macro"
- cel: "has(object.?a)"
  answer: "1:11: invalid argument to has() macro"
- cel: "[1].all(1, true)"
  answer: "1:9: argument must be a simple name"
- cel: "[1].map(a.b, 1)"
  answer: "1:10: argument is not an identifier"
- cel: "[1].all(a, a, true)"
  answer: "1:12: duplicate variable name: a"
- cel: "[1].all(a)"
  answer: "1:8: undeclared reference to 'all' (in container '')\n1:9: undeclared reference to 'a' (in container '')"
- cel: "[1].all(a, a)"
  answer: "1:12: expected type 'bool' but found 'int'"
- cel: "[1].exists_one(a, a)"
  answer: "1:15: found no matching overload for '_?_:_' applied to '(int, int, int)'"
- cel: "[1].existsOne(a, true)"
  answer: "1:14: undeclared reference to 'existsOne' (in container '')\n1:15: undeclared reference to 'a' (in container '')"
- cel: "[1].filter(a, a)"
  answer: "1:11: found no matching overload for '_?_:_' applied to '(int, list(int), list(int))'"
- cel: "[1].map(a, a, 'x')"
  answer: "1:8: found no matching overload for '_?_:_' applied to '(int, list(string), list(string))'"
- cel: "1.all(a, true)"
  answer: "1:1: expression of type 'int' cannot be range of a comprehension (must be list, map, or dynamic)"
- cel: "[1].transformMapEntry(i, v, v)"
  answer: "1:22: found no matching overload for 'cel.@mapInsert' applied to '(map(dyn, dyn), int)'"
- cel: "optional.of(1).optMap(1, 1)"
  answer: "1:23: optMap() variable name must be a simple identifier"
- cel: "1.optMap(a, a)"
  answer: "1:9: found no matching overload for 'hasValue' applied to 'int.()'\n1:9: found no matching overload for 'value' applied to 'int.()'"
- cel: nope
  answer: "1:1: undeclared reference to 'nope' (in container '')"
- cel: nope.a.b
  answer: "1:1: undeclared reference to 'nope' (in container '')"
- cel: nope(1)
  answer: "1:5: undeclared reference to 'nope' (in container '')"
- cel: "'a'.nope()"
  answer: "1:9: undeclared reference to 'nope' (in container '')"
- cel: nope + 1 + 'a'
  answer: "1:1: undeclared reference to 'nope' (in container '')\n1:10: found no matching overload for '_+_' applied to '(int, string)'"
- cel: request.nope
  answer: "1:8: undefined field 'nope'"
- cel: has(request.nope)
  answer: "1:4: undefined field 'nope'"
- cel: "request.?nope"
  answer: "1:8: undefined field 'nope'"
- cel: request.name.a
  answer: "1:13: type 'string' does not support field selection"
- cel: request.uid
  answer: "1:8: undefined field 'uid'"
- cel: params
  answer: "1:1: undeclared reference to 'params' (in container '')"
- cel: 1 == 1.0
  answer: "1:3: found no matching overload for '_==_' applied to '(int, double)'"
- cel: 1 == 1u
  answer: "1:3: found no matching overload for '_==_' applied to '(int, uint)'"
- cel: 1 < 1.5
  answer: "true"
- cel: 1 == null
  answer: "1:3: found no matching overload for '_==_' applied to '(int, null)'"
- cel: "'a' == null"
  answer: "1:5: found no matching overload for '_==_' applied to '(string, null)'"
- cel: request == null
  answer: "false"
- cel: "[] == null"
  answer: "1:4: found no matching overload for '_==_' applied to '(list(dyn), null)'"
- cel: 1 && true
  answer: "1:1: expected type 'bool' but found 'int'"
- cel: -1 || 'a'
  answer: "1:1: expected type 'bool' but found 'int'\n1:7: expected type 'bool' but found 'string'"
- cel: "!1"
  answer: "1:1: found no matching overload for '!_' applied to '(int)'"
- cel: -'a'
  answer: "1:1: found no matching overload for '-_' applied to '(string)'"
- cel: --1
  answer: "1"
- cel: "!!true"
  answer: "true"
- cel: "true ? 1 : 'a'"
  answer: "1:6: found no matching overload for '_?_:_' applied to '(bool, int, string)'"
- cel: "true ? 'a' : null"
  answer: "1:6: found no matching overload for '_?_:_' applied to '(bool, string, null)'"
- cel: "[1, 'a']"
  answer: "1:5: expected type 'int' but found 'string'"
- cel: "[1, -1.5]"
  answer: "1:5: expected type 'int' but found 'double'"
- cel: "[1, object.a]"
  answer: "1:11: expected type 'int' but found 'dyn'"
- cel: "{'a': 1, 2: 'b'}"
  answer: "1:10: expected type 'string' but found 'int'\n1:13: expected type 'int' but found 'string'"
- cel: "[[], [1]]"
  answer: "[[], [1]]"
- cel: "[?1]"
  answer: "1:3: expected type 'optional_type(int)' but found 'int'"
- cel: "[1]['a']"
  answer: "1:4: found no matching overload for '_[_]' applied to '(list(int), string)'"
- cel: "'a'[0]"
  answer: "1:4: found no matching overload for '_[_]' applied to '(string, int)'"
- cel: "1 in ['a']"
  answer: "1:3: found no matching overload for '@in' applied to '(int, list(string))'"
- cel: "Object{a: 1}"
  answer: "1:7: undeclared reference to 'Object' (in container '')"
- cel: "int{}"
  answer: "1:4: 'int' is not a message type"
- cel: size(1)
  answer: "1:5: found no matching overload for 'size' applied to '(int)'"
- cel: duration('1s') + 1
  answer: "1:16: found no matching overload for '_+_' applied to '(duration, int)'"
- cel: timestamp(0) + null
  answer: "error: no such overload"
- cel: optional.of(1) + 1
  answer: "1:16: found no matching overload for '_+_' applied to '(optional_type(int), int)'"
- cel: type(1) + 1
  answer: "1:9: found no matching overload for '_+_' applied to '(type(int), int)'"
- cel: "[] + 1"
  answer: "1:4: found no matching overload for '_+_' applied to '(list(dyn), int)'"
- cel: url('/').a
  answer: "1:9: unexpected failed resolution of 'kubernetes.URL'"
- cel: "ip('::1').a"
  answer: "1:10: type 'net.IP' does not support field selection"
- cel: "cel.bind(a, 1, a)"
  answer: "1:1: undeclared reference to 'cel' (in container '')\n1:9: undeclared reference to 'bind' (in container '')\n1:10: undeclared reference to 'a' (in container '')\n1:16: undeclared reference to 'a' (in container '')"
- cel: math.abs(1)
  answer: "1:1: undeclared reference to 'math' (in container '')\n1:9: undeclared reference to 'abs' (in container '')"
- cel: "[2, 1].sort()"
  answer: "1:12: undeclared reference to 'sort' (in container '')"
- cel: "'ab'.reverse()"
  answer: "1:13: undeclared reference to 'reverse' (in container '')"
- cel: dyn
  answer: "1:1: undeclared reference to 'dyn' (in container '')"
- cel: jsonpatch.escapeKey('a')
  answer: "1:1: undeclared reference to 'jsonpatch' (in container '')\n1:20: undeclared reference to 'escapeKey' (in container '')"
- cel: .request.operation
  answer: "\"CREATE\""
- cel: duration('x')
  answer: "1:10: invalid duration argument"
- cel: timestamp('x')
  answer: "1:11: invalid timestamp argument"
- cel: "'a'.matches('(')"
  answer: "1:13: invalid matches argument"
- cel: "matches('a', '(')"
  answer: "error parsing regexp: missing closing ): `(`"
- cel: "'a'.find('[')"
  answer: "error parsing regexp: missing closing ]: `[`"
- cel: "'a'.matches('(?=a)' + '')"
  answer: "error: error parsing regexp: invalid or unsupported Perl syntax: `(?=`"
- cel: "'a'.find('a**' + '')"
  answer: "error: Illegal regex: error parsing regexp: invalid nested repetition operator: `**`"
- cel: "'a'.matches('(a' + '')"
  answer: "error: error parsing regexp: missing closing ): `(a`"
- cel: "'a'.matches('\\\\1' + '')"
  answer: "error: error parsing regexp: invalid escape sequence: `\\1`"
- cel: int('x')
  answer: type conversion error from 'string' to 'int'
- cel: duration(1)
  answer: "1:10: invalid duration argument"
- cel: "[7 / 2, -7 / 2, 7 % -2, -7 % 2, 0x10, 2 * 3 - 1]"
  answer: "[3, -3, 1, -1, 16, 5]"
- cel: 1 / 0
  answer: "error: division by zero"
- cel: 1 % 0
  answer: "error: modulus by zero"
- cel: 9223372036854775807 + 1
  answer: "error: integer overflow"
- cel: -9223372036854775808 / -1
  answer: "error: integer overflow"
- cel: -9223372036854775808 % -1
  answer: "error: integer overflow"
- cel: 1u - 2u
  answer: "error: unsigned integer overflow"
- cel: 5u / 2u
  answer: "2"
- cel: "[1.0 / 0.0, -1.0 / 0.0, 0.0 / 0.0, 1.5 * 2.0]"
  answer: "[\"+Inf\", \"-Inf\", \"NaN\", 3.000000]"
- cel: 0.0 / 0.0 < 1.0
  answer: "error: NaN values cannot be ordered"
- cel: "[dyn(1) == 1.0, dyn(1) == 1u, dyn(1) == true, dyn('1') == 1, dyn([1]) == [1.0], dyn([1]) == [true], {'a': 1} == {'a': 1}, dyn(null) == 1]"
  answer: "[true, true, false, false, true, false, true, false]"
- cel: "[1 / 0 == 1 || true, true || 1 / 0 == 1, 1 / 0 == 1 && false]"
  answer: "[true, true, false]"
- cel: 1 / 0 == 1 || 1 % 0 == 1
  answer: "error: division by zero"
- cel: dyn(1) && true
  answer: "error: no such overload"
- cel: "dyn(1) ? 1 : 2"
  answer: "error: no such overload"
- cel: "[0, 1].exists(a, 1 / a == 1)"
  answer: "true"
- cel: "[0, 1].all(a, 1 / a == 1)"
  answer: "error: division by zero"
- cel: "[0, 1].exists_one(a, 1 / a == 1)"
  answer: "error: division by zero"
- cel: "dyn(1).all(a, true)"
  answer: "error: got 'types.Int', expected iterable type"
- cel: "oldObject.all(a, true)"
  answer: "error: got 'types.Null', expected iterable type"
- cel: "object.kind.all(a, true)"
  answer: "error: got 'types.String', expected iterable type"
- cel: object.nope
  answer: "error: no such key: nope"
- cel: object.kind.a
  answer: "error: no such key: a"
- cel: oldObject.a
  answer: "error: no such key: a"
- cel: has(oldObject.a)
  answer: "false"
- cel: has(object.nope.a)
  answer: "error: no such key: nope"
- cel: has(object.kind.a)
  answer: "false"
- cel: "dyn([1]).a"
  answer: "error: unsupported index type 'string' in list"
- cel: "[1][1]"
  answer: "error: index out of bounds: 1"
- cel: "[1][-1]"
  answer: "error: index out of bounds: -1"
- cel: "[1][dyn(0.0)]"
  answer: "1"
- cel: "[1][dyn(0.5)]"
  answer: "error: unsupported index value 0.5 in list"
- cel: "{1: 2}[3]"
  answer: "error: no such key: 3"
- cel: "{1: 2}[dyn(1u)]"
  answer: "2"
- cel: "object.kind[0]"
  answer: "error: no such key: 0"
- cel: "{'a': 1, 'a': 2}"
  answer: "{\"a\":2}"
- cel: "object.data[object]"
  answer: "error: invalid qualifier type: map[string]interface {}"
- cel: "['text' in object.data, 'a' in ['a'], 1 in {2: 1}]"
  answer: "[true, true, false]"
- cel: 1 in object.kind
  answer: "error: no such overload"
- cel: "object.nope in []"
  answer: "false"
- cel: object.kind + 1
  answer: "error: no such overload"
- cel: object + 1
  answer: "error: no such overload: _+_"
- cel: oldObject + 1
  answer: "error: no such overload: _+_"
- cel: object > 1
  answer: "error: no such overload: _>_"
- cel: object.kind > 1
  answer: "error: no such overload"
- cel: oldObject > 1
  answer: "error: no such overload: _>_"
- cel: "!object"
  answer: "error: no such overload"
- cel: "!object.kind"
  answer: "error: no such overload"
- cel: -object.kind
  answer: "error: no such overload"
- cel: -dyn(true)
  answer: "error: no such overload"
- cel: size(oldObject)
  answer: "error: no such overload: size"
- cel: dyn(1).size()
  answer: "error: no such overload: size"
- cel: object.startsWith('a')
  answer: "error: no such overload"
- cel: "'a'.contains(object)"
  answer: "error: no such overload"
- cel: object.matches('a')
  answer: "error: no such overload"
- cel: object.lowerAscii()
  answer: "error: no such overload: lowerAscii(map)"
- cel: object.split('a')
  answer: "error: no such overload: split(map, string)"
- cel: int(object)
  answer: "error: no such overload: int(map)"
- cel: string(object)
  answer: "error: no such overload: string(map)"
- cel: string(oldObject)
  answer: "error: no such overload: string(null_type)"
- cel: quantity(object)
  answer: "error: no such overload: quantity(map)"
- cel: "dyn(['a']).sum()"
  answer: "error: no such overload: sum(list)"
- cel: "dyn([1]).join()"
  answer: "error: no such overload: join(list)"
- cel: object.indexOf('a')
  answer: "error: no such overload: indexOf(map, string)"
- cel: dyn(1.5) % 2
  answer: "error: no such overload: _%_"
- cel: "[int('-12'), int(1.9), int(-1.9), int(1u), int(timestamp(5)), int(duration('1s'))]"
  answer: "[-12, 1, -1, 1, 5, 1000000000]"
- cel: int(object.kind)
  answer: "error: type conversion error from 'string' to 'int'"
- cel: int(1e19)
  answer: integer overflow
- cel: uint(-1)
  answer: unsigned integer overflow
- cel: double(object.kind)
  answer: "error: type conversion error from 'string' to 'double'"
- cel: bool(object.kind)
  answer: "error: type conversion error from 'string' to 'bool'"
- cel: "[bool('t'), bool('False')]"
  answer: "[true, false]"
- cel: "[string(1.0), string(1e6), string(123456.0), string(1e21), string(0.00001), string(-0.5), string(1u), string(true), string(b'a')]"
  answer: "[\"1\", \"1e+06\", \"123456\", \"1e+21\", \"1e-05\", \"-0.5\", \"1\", \"true\", \"a\"]"
- cel: string(b'\xff')
  answer: "invalid UTF-8 in bytes, cannot convert to string"
- cel: bytes('é').size()
  answer: "2"
- cel: "[dyn(type(1)), dyn(type([])), dyn(type(object)), dyn(type(null)), dyn(type(int)), dyn(type(duration('1s'))), dyn(type(optional.none())), dyn(type(url('/'))), dyn(type(ip('::1')))]"
  answer: "[int, list, map, null_type, type, google.protobuf.Duration, optional_type, kubernetes.URL, net.IP]"
- cel: "[type(object.kind) == string, type([1]) == list, type({}) == map, type(timestamp(1)) == google.protobuf.Timestamp, type(1) == uint]"
  answer: "[true, true, true, true, false]"
- cel: "timestamp('2024-02-29T23:30:00.120+02:00')"
  answer: "timestamp(\"2024-02-29T23:30:00.12+02:00\")"
- cel: "timestamp('2024-01-01T00:00:00Z') - timestamp(0)"
  answer: duration("1704067200s")
- cel: timestamp(0) + duration('1h30m1.5s')
  answer: "timestamp(\"1970-01-01T01:30:01.5Z\")"
- cel: timestamp(object.kind)
  answer: "error: type conversion error from 'string' to 'google.protobuf.Timestamp'"
- cel: duration(object.kind)
  answer: "error: type conversion error from 'string' to 'google.protobuf.Duration'"
- cel: "timestamp('9999-12-31T23:59:59Z') + duration('1s')"
  answer: "error: timestamp overflow"
- cel: "[duration('-1.5ms'), duration('0'), duration('1ns')]"
  answer: "[duration(\"-0.0015s\"), duration(\"0s\"), duration(\"0.000000001s\")]"
- cel: duration('1d')
  answer: "1:10: invalid duration argument"
- cel: "[timestamp('2024-03-03T01:02:03.004+02:00')].map(t, [t.getFullYear(), t.getMonth(), t.getDate(), t.getDayOfMonth(), t.getDayOfWeek(), t.getDayOfYear(), t.getHours(), t.getHours('-03:30'), t.getMinutes(), t.getSeconds(), t.getMilliseconds()])"
  answer: "[[2024, 2, 2, 1, 6, 61, 23, 19, 2, 3, 4]]"
- cel: timestamp(0).getHours('Nowhere')
  answer: "error: unknown time zone Nowhere"
- cel: "[duration('-90m1.5s')].map(d, [d.getHours(), d.getMinutes(), d.getSeconds(), d.getMilliseconds()])"
  answer: "[[-1, -90, -5401, -5401500]]"
- cel: "['héllo'.charAt(1), 'a'.charAt(1), 'hÉllo'.upperAscii(), 'HÉ'.lowerAscii(), ' a\\n'.trim(), 'hello'.substring(2), 'hello'.substring(1, 3), 'aaa'.replace('a', 'b', 2), 'ab'.replace('', '-'), strings.quote('a\"\\n'), ['a', 'b'].join('-'), r'\\d', \"\"\"a\"b\"\"\"]"
  answer: "[\"é\", \"\", \"HÉLLO\", \"hÉ\", \"a\", \"llo\", \"el\", \"bba\", \"-a-b-\", \"\\\"a\\\\\\\"\\\\n\\\"\", \"a-b\", \"\\\\d\", \"a\\\"b\"]"
- cel: "'a'.charAt(2)"
  answer: "error: index out of range: 2"
- cel: "'a'.substring(1, 0)"
  answer: "error: invalid substring range. start: 1, end: 0"
- cel: "'a'.substring(0, 2)"
  answer: "error: index out of range: 2"
- cel: "['hello'.indexOf('l'), 'hello'.indexOf('l', 3), 'hello'.indexOf('l', 9), 'hello'.lastIndexOf('l'), 'hello'.lastIndexOf('l', 2), 'hello'.lastIndexOf(''), 'é'.size()]"
  answer: "[2, 3, -1, 3, 2, 5, 1]"
- cel: "'a'.indexOf('a', -1)"
  answer: "error: index out of range: -1"
- cel: "['a,b,c'.split(','), 'a,b,c'.split(',', 2), 'a,b'.split(',', 0), 'abc'.split(''), 'abc'.split('', 2), ''.split(',')]"
  answer: "[[\"a\", \"b\", \"c\"], [\"a\", \"b,c\"], [], [\"a\", \"b\", \"c\"], [\"a\", \"bc\"], [\"\"]]"
- cel: "['a\\n'.matches('^a$'), 'é'.matches('^\\\\pL$'), 'é'.matches('\\\\w'), 'ab'.matches('[[:alpha:]]\\\\z'), 'é'.matches('^.$')]"
  answer: "[false, true, false, true, true]"
- cel: "['a1b22'.findAll('[0-9]+'), 'a1b22'.findAll('([0-9])', 2), 'baac'.findAll('a*'), ['é1'.find('\\\\d'), 'a'.find('b')], 'éé'.findAll('')]"
  answer: "[[\"1\", \"22\"], [\"1\", \"2\"], [\"\", \"aa\", \"\"], [\"1\", \"\"], [\"\", \"\", \"\"]]"
- cel: "'%s %d %.2f %f %b %o %x %X %%'.format(['a', 1, 1234.567, 0.5, 5, 8, 'hi', 255])"
  answer: "\"a 1 1,234.57 0.500000 101 10 6869 FF %\""
- cel: "'%e %.2e'.format([1234.5, 0.001])"
  answer: "\"1.234500×10⁰³ 1.000000×10⁻⁰³\""
- cel: "'%s %s %s %s'.format([1.5, null, {'b': [1, 'a'], 'a': b'x'}, duration('1m')])"
  answer: "\"1.5 null {\\\"a\\\":b\\\"x\\\", \\\"b\\\":[1, \\\"a\\\"]} 60s\""
- cel: "'%d'.format(['a'])"
  answer: "1:14: error during formatting: decimal clause can only be used on integers, was given string"
- cel: "'%d'.format([object.kind])"
  answer: "error: error during formatting: decimal clause can only be used on integers, was given string"
- cel: "'%f'.format([1])"
  answer: "1:14: error during formatting: fixed-point clause can only be used on doubles, was given int"
- cel: "'%s %s'.format([1])"
  answer: "1:15: index 1 out of range"
- cel: "'%s'.format([1, 2])"
  answer: "1:12: too many arguments supplied to string.format (expected 1, got 2)"
- cel: "'%z'.format([1])"
  answer: "1:12: could not parse formatting clause: unrecognized formatting clause \"z\""
- cel: "'%'.format([1])"
  answer: "1:11: unexpected end of string"
- cel: "'%s'.format([url('/')])"
  answer: "1:17: error during formatting: string clause can only be used on strings, bools, bytes, ints, doubles, maps, lists, types, durations, and timestamps, was given kubernetes.URL"
- cel: "'%s'.format([[request]])"
  answer: "1:15: error during formatting: string clause can only be used on strings, bools, bytes, ints, doubles, maps, lists, types, durations, and timestamps, was given kubernetes.AdmissionRequest"
- cel: "url('http://[a]')"
  answer: "error: URL parse error during conversion from string: parse \"http://[a]\": invalid host: ParseAddr(\"a\"): unable to parse IP"
- cel: duration(0 + 1)
  answer: "error: type conversion error from 'int' to 'google.protobuf.Duration'"
- cel: "'%b'.format([true])"
  answer: "\"1\""
- cel: "['\\u0001\\u007f\\u00a0']"
  answer: "[\"\\x01\\x7f\\u00a0\"]"
- cel: "[[1, 2].isSorted(), ['b', 'a'].isSorted(), sets.contains([1, 2], [2]), sets.equivalent([1, 1], [1]), sets.intersects([1], [2])]"
  answer: "[true, false, true, true, false]"
- cel: "[[1, 2].sum(), [3, 1].min(), [3, 1].max(), [1, 2, 1].indexOf(1), [1, 2, 1].lastIndexOf(1), [1].indexOf(5)]"
  answer: "[3, 1, 3, 0, 2, -1]"
- cel: "[].sum()"
  answer: "0"
- cel: "dyn([1.5, 1.0]).sum()"
  answer: "2.500000"
- cel: "[duration('1s'), duration('1m')].sum()"
  answer: duration("61s")
- cel: "[].min()"
  answer: "error: min called on empty list"
- cel: "[1, 2, 3].map(a, a > 1, a * 2) + [1, 2].filter(a, a > 1)"
  answer: "[4, 6, 2]"
- cel: "[5, 6].transformList(i, v, i + v)"
  answer: "[5, 7]"
- cel: "[5, 6].transformMap(i, v, i > 0, v)"
  answer: "{1:6}"
- cel: "{'a': 'b'}.transformMapEntry(k, v, {v: k})"
  answer: "{\"b\":\"a\"}"
- cel: "[1, 1].transformMapEntry(i, v, {v: i})"
  answer: "error: insert failed: key 1 already exists"
- cel: "[{'a': 1}.all(k, v, v == 1), [1].exists(i, v, i == v), [1, 2].existsOne(i, v, v > 1)]"
  answer: "[true, false, true]"
- cel: "[[1], [2]].map(a, a.map(a, a + 1) + a)"
  answer: "[[2, 1], [3, 2]]"
- cel: "{'a': 1}.map(k, k)"
  answer: "[\"a\"]"
- cel: "[object.?nope.a.orValue('no'), object.?data.text.orValue('no'), object.data[?'x'].or(object.data[?'text']).value(), oldObject.?a.orValue('no'), object.?data['x'].orValue('no'), object.?data.nope.orValue('no')]"
  answer: "1:170: expected type 'dyn' but found 'string'"
- cel: "object.?nope.value()"
  answer: "error: optional.none() dereference"
- cel: "[?object.?nope, ?object.?kind]"
  answer: "[\"ConfigMap\"]"
- cel: "{?'a': [1][?3], ?'b': [1][?0]}"
  answer: "{\"b\":1}"
- cel: "[optional.of(1).optMap(a, a + 1), optional.of(0).optFlatMap(a, optional.ofNonZeroValue(a)), [3, 4].first(), [3, 4].last()].unwrapOpt()"
  answer: "[2, 3, 4]"
- cel: "[has(object.?data.text), has(object.?nope.a), object.?kind == optional.of('ConfigMap'), optional.none() == optional.none()]"
  answer: "[true, false, true, true]"
- cel: object.kind.orValue('a')
  answer: "\"ConfigMap\""
- cel: object.kind.hasValue()
  answer: "error: no such overload: hasValue(string)"
- cel: optional.of(1).orValue(1 / 0)
  answer: "1"
- cel: "['https://u:p@example.com:80/a b/%2f?k=1&k=2&e#f', 'HTTP://[::1]:1/%2f', '/a', '//a/b', 'mailto:a@b', 'http://a:'].map(t, url(t)).map(u, [u.getScheme(), u.getHost(), u.getHostname(), u.getPort(), u.getEscapedPath()])"
  answer: "[[\"https\", \"example.com:80\", \"example.com\", \"80\", \"/a%20b//\"], [\"http\", \"[::1]:1\", \"::1\", \"1\", \"/%2f\"], [\"\", \"\", \"\", \"\", \"/a\"], [\"\", \"a\", \"a\", \"\", \"/b\"], [\"mailto\", \"\", \"\", \"\", \"\"], [\"http\", \"a:\", \"a\", \"\", \"\"]]"
- cel: "url('/?k=1&k=a+b&e&x=%zz').getQuery()"
  answer: "{\"e\":[\"\"], \"k\":[\"1\", \"a b\"]}"
- cel: "['', 'a', '../a', 'a:b', 'http://', 'http://a b', 'http://a:b', 'http://a/%zz', 'http://a#f', '*', 'http://[a]', 'https://a:b:c'].map(t, isURL(t))"
  answer: "[false, false, false, true, true, false, false, false, false, true, false, false]"
- cel: url('a')
  answer: "error: URL parse error during conversion from string: parse \"a\": invalid URI for request"
- cel: "url('http://a:b')"
  answer: "error: URL parse error during conversion from string: parse \"http://a:b\": invalid port \":b\" after host"
- cel: "url('http://a b')"
  answer: "error: URL parse error during conversion from string: parse \"http://a b\": invalid character \" \" in host name"
- cel: url('/a') == url('/a')
  answer: "true"
- cel: "['1.2.3.4', '::', '127.0.0.1', 'fe80::1', '224.0.0.1', 'ff02::1', '255.255.255.255'].map(t, ip(t)).map(a, [a.family() == 4, a.isUnspecified(), a.isLoopback(), a.isLinkLocalUnicast(), a.isLinkLocalMulticast(), a.isGlobalUnicast()])"
  answer: "[[true, false, false, false, false, true], [false, true, false, false, false, false], [true, false, true, false, false, false], [false, false, false, true, false, false], [true, false, false, false, true, false], [false, false, false, false, true, false], [true, false, false, false, false, false]]"
- cel: ip('a')
  answer: "error: IP Address \"a\" parse error during conversion from string: ParseAddr(\"a\"): unable to parse IP"
- cel: ip('1.2.3')
  answer: "error: IP Address \"1.2.3\" parse error during conversion from string: ParseAddr(\"1.2.3\"): IPv4 address too short"
- cel: ip('1.2.3.4.5')
  answer: "error: IP Address \"1.2.3.4.5\" parse error during conversion from string: ParseAddr(\"1.2.3.4.5\"): IPv4 address too long"
- cel: ip('01.2.3.4')
  answer: "error: IP Address \"01.2.3.4\" parse error during conversion from string: ParseAddr(\"01.2.3.4\"): IPv4 field has octet with leading zero"
- cel: ip('1.2.3.256')
  answer: "error: IP Address \"1.2.3.256\" parse error during conversion from string: ParseAddr(\"1.2.3.256\"): IPv4 field has value >255"
- cel: ip('1..2')
  answer: "error: IP Address \"1..2\" parse error during conversion from string: ParseAddr(\"1..2\"): IPv4 field must have at least one digit (at \".2\")"
- cel: ip('1.2.3.4/8')
  answer: "error: IP Address \"1.2.3.4/8\" parse error during conversion from string: ParseAddr(\"1.2.3.4/8\"): unexpected character (at \"/8\")"
- cel: ip('a.b')
  answer: "error: IP Address \"a.b\" parse error during conversion from string: ParseAddr(\"a.b\"): unexpected character (at \"a.b\")"
- cel: "ip('::ffff:1.2.3.4')"
  answer: "error: IPv4-mapped IPv6 address \"::ffff:1.2.3.4\" is not allowed"
- cel: "ip('fe80::1%eth0')"
  answer: "error: IP address \"fe80::1%eth0\" with zone value is not allowed"
- cel: "ip('1:2')"
  answer: "error: IP Address \"1:2\" parse error during conversion from string: ParseAddr(\"1:2\"): address string too short"
- cel: "ip(':::')"
  answer: "error: IP Address \":::\" parse error during conversion from string: ParseAddr(\":::\"): each colon-separated field must have at least one digit (at \":\")"
- cel: "ip('1::2::3')"
  answer: "error: IP Address \"1::2::3\" parse error during conversion from string: ParseAddr(\"1::2::3\"): multiple :: in address (at \":3\")"
- cel: "ip('1:g')"
  answer: "error: IP Address \"1:g\" parse error during conversion from string: ParseAddr(\"1:g\"): each colon-separated field must have at least one digit (at \"g\")"
- cel: "ip('12345::')"
  answer: "error: IP Address \"12345::\" parse error during conversion from string: ParseAddr(\"12345::\"): each group must have 4 or less digits (at \"12345::\")"
- cel: "[ip.isCanonical('2001:db8::A'), ip.isCanonical('::1'), isIP('1'), isCIDR('10.0.0.1/8'), ip('::1') == ip('0::1')]"
  answer: "[false, true, false, true, true]"
- cel: "[cidr('10.1.2.3/8')].map(c, [string(c), string(c.masked()), string(c.ip()), string(c.prefixLength())])"
  answer: "[[\"10.1.2.3/8\", \"10.0.0.0/8\", \"10.1.2.3\", \"8\"]]"
- cel: "[cidr('10.0.0.0/8')].map(c, [c.containsIP('10.1.1.1'), c.containsIP(ip('::1')), c.containsCIDR('10.1.0.0/16'), c.containsCIDR(cidr('10.0.0.0/7'))])"
  answer: "[[true, false, true, false]]"
- cel: "string(cidr('::1/32').masked())"
  answer: "\"::/32\""
- cel: "cidr('::1/8').containsIP('0.0.0.1')"
  answer: "false"
- cel: cidr('1.2.3.4')
  answer: "error: network address parse error during conversion from string: network address parse error during conversion from string: netip.ParsePrefix(\"1.2.3.4\"): no '/'"
- cel: cidr('1.2.3.4/33')
  answer: "error: network address parse error during conversion from string: network address parse error during conversion from string: netip.ParsePrefix(\"1.2.3.4/33\"): prefix length out of range"
- cel: cidr('1.2.3.4/08')
  answer: "error: network address parse error during conversion from string: network address parse error during conversion from string: netip.ParsePrefix(\"1.2.3.4/08\"): bad bits after slash: \"08\""
- cel: cidr('a/8')
  answer: "error: network address parse error during conversion from string: network address parse error during conversion from string: netip.ParsePrefix(\"a/8\"): ParseAddr(\"a\"): unable to parse IP"
- cel: "cidr('::/0').containsIP('a')"
  answer: "error: no such overload"
- cel: "cidr('::/0').containsCIDR('a')"
  answer: "error: network address parse error during conversion from string: network address parse error during conversion from string: netip.ParsePrefix(\"a\"): no '/'"
- cel: "['1', '1.0', '1000m', '1.5k', '1.5Gi', '1Gi', '100Ti', '1Pi', '1e3', '1e-1', '0.5', '9999999999999999999', '10E', '0m', '50Ti'].map(t, quantity(t).isInteger())"
  answer: "[true, false, false, true, false, true, false, false, true, false, false, false, false, false, true]"
- cel: "[quantity('1Ki').add(1).sub(quantity('1k')).asInteger(), quantity('1').compareTo(quantity('1000m')), sign(quantity('-1'))]"
  answer: "[25, 0, -1]"
- cel: quantity('1').sign()
  answer: "1:19: found no matching overload for 'sign' applied to 'kubernetes.Quantity.()'"
- cel: quantity('1500m').asApproximateFloat()
  answer: "1.500000"
- cel: quantity('1m').asInteger()
  answer: "error: cannot convert value to integer"
- cel: quantity('x')
  answer: "error: quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'"
- cel: quantity('1Kb')
  answer: "error: quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'"
- cel: quantity('1K')
  answer: "error: unable to parse quantity's suffix"
- cel: "[quantity('1') == quantity('1000m'), quantity('1Gi').isGreaterThan(quantity('1G')), quantity('1').isLessThan(quantity('1')), isQuantity('')]"
  answer: "[true, true, false, false]"
- cel: quantity('1') < quantity('2')
  answer: "1:15: found no matching overload for '_<_' applied to '(kubernetes.Quantity, kubernetes.Quantity)'"
- cel: "['1.0.0-1', '1.0.0-a', '1.0.0-a.1', '1.0.0-a.b', '1.0.0-a.1+x', '1.0.0', '0.10.0'].map(t, semver(t).compareTo(semver('1.0.0-a.1')))"
  answer: "[-1, -1, 0, 1, 0, 1, -1]"
- cel: "[semver('v01.2', true)].map(v, [v.major(), v.minor(), v.patch()])"
  answer: "[[1, 2, 0]]"
- cel: semver('')
  answer: "error: Version string empty"
- cel: semver('1.2')
  answer: "error: No Major.Minor.Patch elements found"
- cel: semver('v1.2.3')
  answer: "error: Invalid character(s) found in major number \"v1\""
- cel: semver('1.02.3')
  answer: "error: Minor number must not contain leading zeroes \"02\""
- cel: semver('1.2.3-')
  answer: "error: Prerelease is empty"
- cel: semver('1.2.3-01')
  answer: "error: Numeric PreRelease version must not contain leading zeroes \"01\""
- cel: semver('1.2.3+')
  answer: "error: Build meta data is empty"
- cel: semver('1.2.3+_')
  answer: "error: Invalid character(s) found in build meta data \"_\""
- cel: "semver('1-a', true)"
  answer: "error: short version cannot contain PreRelease/Build meta data"
- cel: "[isSemver('1'), isSemver('1', true)]"
  answer: "[false, true]"
- cel: format.dns1123Label().validate('A').value()
  answer: "[\"a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?')\"]"
- cel: format.qualifiedName().validate('/a').value()
  answer: "[\"prefix part must be non-empty\"]"
- cel: format.uri().validate('a').value()
  answer: "[\"parse \\\"a\\\": invalid URI for request\"]"
- cel: format.named('nope').hasValue()
  answer: "false"
- cel: "['a-', 'a.b', '', 'YQ==', '2024-02-30', '2024-02-03', '2024-02-03t01:02:03z', '123e4567e89b12d3a456426614174000'].map(t, ['dns1123LabelPrefix', 'dns1123Subdomain', 'dns1035Label', 'labelValue', 'byte', 'date', 'datetime', 'uuid'].filter(f, !format.named(f).value().validate(t).hasValue()))"
  answer: "[[\"dns1123LabelPrefix\"], [\"dns1123Subdomain\", \"labelValue\"], [\"labelValue\"], [\"byte\"], [\"dns1123LabelPrefix\", \"dns1123Subdomain\", \"labelValue\"], [\"dns1123LabelPrefix\", \"dns1123Subdomain\", \"labelValue\", \"date\"], [\"datetime\"], [\"dns1123LabelPrefix\", \"dns1123Subdomain\", \"labelValue\", \"byte\", \"uuid\"]]"
- cel: "[authorizer.path('/a').check('get').allowed(), authorizer.requestResource.check('get').errored()]"
  answer: "error: "
- cel: authorizer.path(' ')
  answer: "error: path must not be empty"
- cel: "authorizer.serviceAccount('A', 'a')"
  answer: "error: Invalid service account namespace"
- cel: "[1, 2, 3].all(a, authorizer.path('/').check('get').allowed())"
  answer: "error: operation cancelled: actual cost limit exceeded"
- cel: request.userInfo
  answer: "{\"groups\":[\"system:masters\", \"system:authenticated\"], \"uid\":\"admin\", \"username\":\"admin\"}"
- cel: request.options
  answer: "{\"apiVersion\":\"meta.k8s.io/v1\", \"dryRun\":[\"All\"], \"kind\":\"CreateOptions\"}"
- cel: request.subResource
  answer: "error: no such key: subResource"
- cel: request.kind
  answer: "{\"group\":\"\", \"kind\":\"ConfigMap\", \"version\":\"v1\"}"
- cel: request.dryRun
  answer: "true"
- cel: namespaceObject.metadata.labels
  answer: "{\"kubernetes.io/metadata.name\":\"default\"}"
- cel: dyn(namespaceObject).kind
  answer: "error: no such key: kind"
- cel: has(dyn(namespaceObject.metadata).managedFields)
  answer: "false"
- cel: request.__namespace__
  answer: "1:8: undefined field '__namespace__'"
- cel: object.metadata.namespace
  answer: "\"default\""
- cel: "(has(object.a) ? 1 : 0) + (has(object.a) ? 1 : 0) + (has(object.a) ? 1 : 0) + (has(object.a) ? 1 : 0) + (has(object.a) ? 1 : 0) + (has(object.a) ? 1 : 0) + (has(object.a) ? 1 : 0) + (has(object.a) ? 1 : 0) + (has(object.a) ? 1 : 0) + (has(object.a) ? 1 : 0) + (has(object.a) ? 1 : 0) + (has(object.a) ? 1 : 0) + (has(object.a) ? 1 : 0) + (has(object.a) ? 1 : 0) + (has(object.a) ? 1 : 0) + (has(object.a) ? 1 : 0) + (has(object.a) ? 1 : 0) + (has(object.a) ? 1 : 0) + (has(object.a) ? 1 : 0) + (has(object.a) ? 1 : 0)"
  answer: "0"
- cel: false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false || false
  answer: "false"
- cel: "a.b(c, 1[0] + -2"
  answer: "1:17: Syntax error: missing ')' at '<EOF>'"
- cel: "{a: 1, ?b [1]}"
  answer: "1:14: Syntax error: mismatched input '}' expecting ':'"
- cel: "a.B{x: 1, ?: 2}"
  answer: "1:5: unsupported ident kind\n1:12: Syntax error: mismatched input ':' expecting {IDENTIFIER, ESC_IDENTIFIER}"
- cel: "a ? b.? : c"
  answer: "1:9: Syntax error: extraneous input ':' expecting {IDENTIFIER, ESC_IDENTIFIER}\n1:12: Syntax error: mismatched input '<EOF>' expecting ':'"
- cel: "f(1 +, 2 *, 3)"
  answer: "1:6: Syntax error: extraneous input ',' expecting {'[', '{', '(', '.', '-', '!', 'true', 'false', 'null', NUM_FLOAT, NUM_INT, NUM_UINT, STRING, BYTES, IDENTIFIER}\n1:11: Syntax error: extraneous input ',' expecting {'[', '{', '(', '.', '-', '!', 'true', 'false', 'null', NUM_FLOAT, NUM_INT, NUM_UINT, STRING, BYTES, IDENTIFIER}"
- cel: "!!* a"
  answer: "1:3: Syntax error: extraneous input '*' expecting {'[', '{', '(', '.', '-', '!', 'true', 'false', 'null', NUM_FLOAT, NUM_INT, NUM_UINT, STRING, BYTES, IDENTIFIER}"
- cel: --
  answer: "1:3: Syntax error: no viable alternative at input '-'\n1:3: Syntax error: mismatched input '<EOF>' expecting {'[', '{', '(', '.', '-', '!', 'true', 'false', 'null', NUM_FLOAT, NUM_INT, NUM_UINT, STRING, BYTES, IDENTIFIER}"
- cel: "!-a"
  answer: "1:3: Syntax error: no viable alternative at input '-a'"
- cel: .true
  answer: "1:2: Syntax error: mismatched input 'true' expecting IDENTIFIER"
- cel: a. null
  answer: "1:4: Syntax error: no viable alternative at input '. null'"
- cel: "[1,,]"
  answer: "1:4: Syntax error: extraneous input ',' expecting ']'"
- cel: a & b | c
  answer: "1:3: Syntax error: token recognition error at: '& '\n1:5: Syntax error: mismatched input 'b' expecting <EOF>\n1:7: Syntax error: token recognition error at: '| '"
- cel: "'\\q' + `a"
  answer: "1:1: Syntax error: token recognition error at: ''\\q'\n1:4: Syntax error: token recognition error at: '' + `a'\n1:10: Syntax error: mismatched input '<EOF>' expecting {'[', '{', '(', '.', '-', '!', 'true', 'false', 'null', NUM_FLOAT, NUM_INT, NUM_UINT, STRING, BYTES, IDENTIFIER}"
- cel: b'\u0041'
  answer: "1:1: unable to unescape string"
- cel: "'\\ud800'"
  answer: "1:1: invalid unicode code point"
- cel: a.`b-c`
  answer: "1:3: unsupported syntax: '`'"
- cel: if + 99999999999999999999
  answer: "1:1: reserved identifier: if\n1:6: invalid int literal"
- cel: "{if"
  answer: "1:4: Syntax error: mismatched input '<EOF>' expecting ':'"
- cel: 1e999
  answer: "1:1: invalid double literal"
- cel: r'''a\''' + '\x41\101\u00e9'
  answer: "\"a\\\\AAé\""
- cel: br'\x' + b'\xff\377' == b''
  answer: "false"
- cel: "[a.,a.,a.,a.,a.,a.,a.,a.,a.,a.,a.,a.,a.,a.,a.,a.,a.,a.,a.,a.,a.,a.,a.,a.,a.,a.,a.,a.,a.,a.,a.,a.,]"
  answer: "1:4: Syntax error: no viable alternative at input '.,'"
- cel: "a b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b b "
  answer: "-1:0: error recovery token lookahead limit exceeded: 256\n1:3: Syntax error: mismatched input 'b' expecting <EOF>"
- cel: uint('18446744073709551615')
  answer: "18446744073709551615"
- cel: uint('18446744073709551616')
  answer: type conversion error from 'string' to 'uint'
- cel: uint(object.data.text)
  answer: "error: type conversion error from 'string' to 'uint'"
- cel: "[double('inf') > 1.0, double('1e3') == 1000.0]"
  answer: "[true, true]"
- cel: "['http://[::1', 'http://a/%zz', ':a', 'http://a b@c', '/\\t', 'http://[::1]:1/'].map(u, isURL(u))"
  answer: "[false, false, false, false, false, true]"
- cel: "[optional.ofNonZeroValue(timestamp('2001-01-01T00:00:00Z')).hasValue(), optional.ofNonZeroValue(duration('0s')).hasValue()]"
  answer: "[true, false]"
- cel: "[9223372036854775806 + 1, -9223372036854775807 - 1, 0 / -1, -7 / 2, 7 / -2, -7 % 2, 7 % -2]"
  answer: "[9223372036854775807, -9223372036854775808, 0, -3, -3, -1, 1]"
- cel: "[18446744073709551614u + 1u, 1u - 1u, uint(0), uint(0.0)]"
  answer: "[18446744073709551615, 0, 0, 0]"
- cel: "['abc'.charAt(3), 'abc'.charAt(0), 'abc'.substring(3), 'abc'.substring(0, 0), 'abc'.substring(0, 3)]"
  answer: "[\"\", \"a\", \"\", \"\", \"abc\"]"
- cel: "['aba'.indexOf('a', 0), 'aba'.indexOf('a', 2), 'aba'.lastIndexOf('a', 0), 'aba'.lastIndexOf('a', 2)]"
  answer: "[0, 2, 0, 2]"
- cel: "['a,b'.split(',', 0), 'a,b'.split(',', 1), 'a,b'.split(',', -1), 'ab'.findAll('.', 0), 'ab'.findAll('.', -1)]"
  answer: "[[], [\"a,b\"], [\"a\", \"b\"], [], [\"a\", \"b\"]]"
- cel: "[quantity('1').isLessThan(quantity('1')), quantity('1').isGreaterThan(quantity('1')), semver('1.0.0').isLessThan(semver('1.0.0')), semver('1.0.0').isGreaterThan(semver('1.0.0'))]"
  answer: "[false, false, false, false]"
- cel: "[sign(quantity('0')), sign(quantity('-1')), quantity('1').compareTo(quantity('1'))]"
  answer: "[0, -1, 0]"
- cel: "[cidr('10.0.0.0/8').containsCIDR('10.0.0.0/8'), isCIDR('10.0.0.0/32'), isCIDR('10.0.0.0/33'), [1, 1].isSorted()]"
  answer: "[true, true, false, true]"
