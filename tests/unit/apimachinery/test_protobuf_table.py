"""The table of Protobuf fields is made from the struct tags of Go's types."""

from kubette.apimachinery import protobuf_table

META = """
type Meta struct {
    Name string `json:"name,omitempty" protobuf:"bytes,1"`
}
"""
TOYS = """
import (
    metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
    "k8s.io/apimachinery/pkg/api/resource"
)
type Empty struct{}
type Prices map[string]resource.Quantity
type Words []string
// +protobuf.nullable=true
type Verbs []string
type Toy struct {
    // A comment is no field.
    metav1.TypeMeta `json:",inline" protobuf:"bytes,99"`
    metav1.Meta `json:",inline" protobuf:"bytes,1"`
    Size *int32 `json:"size,omitempty" protobuf:"bytes,2"`
    Photo []byte `json:"photo,omitempty" protobuf:"bytes,3"`
    Parts []Empty `json:"parts" protobuf:"bytes,4"`
    Prices Prices `json:"prices" protobuf:"bytes,5"`
    Words Words `json:"words" protobuf:"bytes,6"`
    Verbs Verbs `json:"verbs" protobuf:"bytes,7"`
    Age time.Duration `json:"age" protobuf:"varint,8"`
}
"""


def test_each_tagged_field_gets_its_number_code_and_flags(tmp_path):
    for folder, text in (("api/toys/v1", TOYS), ("apimachinery/pkg/apis/meta/v1", META)):
        (tmp_path / folder).mkdir(parents=True)
        (tmp_path / folder / "types.go").write_text(text)
    assert protobuf_table.Table(protobuf_table.read_release(tmp_path)).build() == {
        "meta/v1.Meta": [(1, "name", "s", "", "z")],
        "toys/v1.Verbs": [(1, "", "s", "", "rw")],
        "toys/v1.Toy": [
            (1, "", "m", "meta/v1.Meta", ""),
            (2, "size", "i", "", ""),
            (3, "photo", "y", "", "z"),
            (4, "parts", "m", "toys/v1.Empty", "r"),
            (5, "prices", "M", "m:resource.Quantity", ""),
            (6, "words", "s", "", "r"),
            (7, "verbs", "m", "toys/v1.Verbs", ""),
            (8, "age", "i", "", ""),
        ],
    }


def test_an_older_release_adds_only_the_fields_that_were_removed_since():
    new = (1, "new", "s", "", "")
    removed = (2, "removed", "s", "", "")
    assert protobuf_table.merged([{"Toy": [new]}, {"Toy": [(1, "old", "s", "", ""), removed]}]) == {
        "Toy": [new, removed]
    }
