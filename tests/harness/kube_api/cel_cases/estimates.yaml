- cel: self.count > 1
  answer: "3"
- cel: self.count == 1
  answer: "2"
- cel: self.flag && !self.flag
  answer: "5"
- cel: has(self.word) || has(self.text)
  answer: "2"
- cel: self.word == self.text
  answer: "14"
- cel: self.text == self.text
  answer: "310000"
- cel: self.choice < self.text
  answer: "7"
- cel: self.word + self.word == self.text
  answer: "46"
- cel: "self.word.matches('^[a-z]+$')"
  answer: "24"
- cel: self.text.matches(self.text)
  answer: unbounded
- cel: self.word.contains(self.word)
  answer: "104"
- cel: self.text.startsWith(self.word)
  answer: "14"
- cel: self.word in self.names
  answer: "9"
- cel: "self.word in ['a', 'b']"
  answer: "14"
- cel: "'a' in self.labels"
  answer: "3"
- cel: "self.names[0] == self.text"
  answer: "9"
- cel: "self.labels['a'] == self.text"
  answer: "9"
- cel: self.labels.a == self.text
  answer: "310000"
- cel: "(self.flag ? self.word : 'a') == self.text"
  answer: "16"
- cel: "self.names.all(a, a == self.text)"
  answer: "53"
- cel: "self.names.exists(a, self.names.exists_one(b, a == b))"
  answer: "243"
- cel: "self.names.map(a, a + a).all(b, b.contains('a'))"
  answer: "144"
- cel: "self.names.filter(a, a != '').all(b, b.matches('a'))"
  answer: "109"
- cel: "self.numbers.all(a, a > 0)"
  answer: "7860000"
- cel: "self.numbers.all(a, a in self.numbers)"
  answer: unbounded
- cel: "self.parts.all(p, p.id.matches('a'))"
  answer: "2570000"
- cel: "self.parts.filter(p, true).all(p, p.id == 'a')"
  answer: "5430000"
- cel: "self.labels.all(k, k.matches('a') && self.labels[k].matches('a'))"
  answer: "59"
- cel: "self.labels.all(k, v, v.matches('a'))"
  answer: "39"
- cel: "self.open.all(k, true)"
  answer: "940000"
- cel: "self.names.all(i, v, i == 1)"
  answer: "28"
- cel: "self.names.transformList(i, v, i > 0, v).size() > 0"
  answer: "90"
- cel: "self.labels.transformMap(k, v, v).size() > 0"
  answer: "51"
- cel: "self.labels.transformMapEntry(k, v, {v: k}).size() > 0"
  answer: "171"
- cel: "['a', 'some more letters'].all(a, self.word.contains(a))"
  answer: "23"
- cel: "self.word.split('/').all(a, a.size() > 1)"
  answer: "623"
- cel: "self.word.split('/', 2)[0].matches('a')"
  answer: "24"
- cel: self.names.join('--') == self.text
  answer: "46"
- cel: self.word.split('/').join() == ''
  answer: unbounded
- cel: "self.word.replace('a', 'bb') == self.text"
  answer: "44"
- cel: "self.word.replace(self.word, 'b') == self.text"
  answer: "47"
- cel: self.word.lowerAscii().trim().substring(1) == self.text
  answer: "44"
- cel: self.word.find('a+') == self.text
  answer: "25"
- cel: self.names.isSorted()
  answer: "27"
- cel: self.numbers.sum() > 0
  answer: "1570000"
- cel: self.word.indexOf('a') > 0
  answer: "13"
- cel: "sets.contains(self.names, self.names)"
  answer: "30"
- cel: "'a' + string(self.count) == ''"
  answer: unbounded
- cel: string(self.word) + 'a' == ''
  answer: unbounded
- cel: string(self.raw) == self.text
  answer: "24"
- cel: bytes(self.word) == self.raw
  answer: "24"
- cel: self.moment == self.moment
  answer: "8"
- cel: "type(self.port) == string ? self.port.matches('a') : self.port > 0"
  answer: "310000"
- cel: self.port == self.port
  answer: "310000"
- cel: "self.?word.orValue('').matches('a')"
  answer: unbounded
- cel: "self.?count.orValue(1) == 1"
  answer: "4"
- cel: "self.?word.optMap(a, a.size()).hasValue()"
  answer: "20"
- cel: "self.labels[?'a'].hasValue()"
  answer: "4"
- cel: url(self.word) == url(self.word)
  answer: "34"
- cel: url(self.word).getHost() == 'a'
  answer: "14"
- cel: quantity(self.word) == quantity(self.word)
  answer: "25"
- cel: quantity(self.word) != quantity(self.word)
  answer: unbounded
- cel: cidr(self.word).containsIP(self.word)
  answer: "28"
- cel: cidr(self.word).containsCIDR(cidr(self.word))
  answer: "31"
- cel: ip.isCanonical(self.word)
  answer: "22"
- cel: format.uri().validate(self.word).hasValue()
  answer: "324"
- cel: "'%s and so on'.format([self.text]) == 'a'"
  answer: "15"
- cel: dyn(self.word) == self.text
  answer: "15"
- cel: "(self.names + self.names).all(a, true)"
  answer: "36"
- cel: self == self
  answer: "2"
