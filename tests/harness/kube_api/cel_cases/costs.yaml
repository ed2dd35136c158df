- cel: "true"
  answer: 0
- cel: has(object.data.text)
  answer: 2
- cel: object.data.text == object.data.text
  answer: 10
- cel: object.data.text != ''
  answer: 3
- cel: object.data.text + object.data.text != ''
  answer: 7
- cel: string(object.data.text) + 'a' != ''
  answer: 8
- cel: object.data.text < object.data.text
  answer: 7
- cel: "'a' in dyn([object.data.text, object.data.text, object.data.text])"
  answer: 21
- cel: has(object.nope)
  answer: 1
- cel: "object.?nope.a.b.hasValue()"
  answer: 2
- cel: "object[?'nope'].hasValue()"
  answer: 2
- cel: object.data.text.size() > 1
  answer: 5
- cel: "object.data.text.matches('^[a-z .-]+$')"
  answer: 15
- cel: object.data.text.contains('thirty-two letters')
  answer: 11
- cel: object.data.text.endsWith('.')
  answer: 7
- cel: "object.data.text in ['a', 'b']"
  answer: 3
- cel: "object.data.text in [object.data.text, object.data.text, object.data.text]"
  answer: 25
- cel: "'a' in object.data"
  answer: 3
- cel: "object['data']['text'] == 'a'"
  answer: 4
- cel: "{'ConfigMap': true}[object.kind]"
  answer: 3
- cel: "[true][1 - 1]"
  answer: 3
- cel: "{'a': object.data.text}.a == 'a'"
  answer: 36
- cel: "(true ? object.data.text : 'a') == 'a'"
  answer: 3
- cel: "(false ? 1 : size(object.data.text)) == 1"
  answer: 5
- cel: "object.?data.?text.orValue('') == 'a'"
  answer: 4
- cel: "object.?nope.?text.hasValue()"
  answer: 2
- cel: "[1, 2, 3].all(a, a > 0)"
  answer: 16
- cel: "[1, 2, 3].all(a, a > 1)"
  answer: 8
- cel: "[1, 2, 3].exists(a, a > 1)"
  answer: 16
- cel: "[1, 2, 3].exists(a, a > 2)"
  answer: 19
- cel: "[1, 2, 3].exists_one(a, a > 1)"
  answer: 12
- cel: "[1, 2, 3].map(a, a + 1) == []"
  answer: 43
- cel: "[1, 2, 3].filter(a, a > 1) == []"
  answer: 33
- cel: "[1, 2].transformMap(i, v, v) == {}"
  answer: 9
- cel: "[1, 2].transformMapEntry(i, v, {v: i}) == {}"
  answer: 69
- cel: object.data.text.split(' ').join('--') == ''
  answer: 18
- cel: "object.data.text.replace('a', 'b').lowerAscii() == ''"
  answer: 14
- cel: object.data.text.indexOf('x') == 1
  answer: 7
- cel: "[1, 2, 3].sum() == 1"
  answer: 4
- cel: "sets.equivalent([1, 2], [1, 2, 3])"
  answer: 13
- cel: "object.data.text.findAll('[a-z]+') == []"
  answer: 11
- cel: isIP(object.data.text) || isURL(object.data.text) || isQuantity(object.data.text)
  answer: 18
- cel: format.uuid().validate(object.data.text).hasValue()
  answer: 77
- cel: cidr('10.0.0.0/8').containsCIDR('10.0.0.0/16')
  answer: 6
- cel: type(object.data.text) == string
  answer: 5
- cel: duration('1s') > duration('2s')
  answer: 1
- cel: "'%s and so on'.format([object.data.text]) == ''"
  answer: 15
- cel: "object.?kind.optMap(a, a).hasValue()"
  answer: 9
