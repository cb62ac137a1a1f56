package main

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"reflect"
	"slices"
)

// These fields affect no reply: a timeout that only a follower's Tick reads, and statistics.
var ignored = []string{"logger", "randomizedElectionTimeout", "callStats"}

var (
	fieldsOf = map[reflect.Type][]int{}
	buffer   []byte
)

// digest hashes everything that is reachable from value, which must have no cycles. It uses
// reflection because the library's state is private.
func digest(value any) []byte {
	buffer = encode(buffer[:0], reflect.ValueOf(value))
	sum := sha256.Sum256(buffer)
	return sum[:18]
}

func encode(out []byte, v reflect.Value) []byte {
	switch kind := v.Kind(); {
	case v.CanUint():
		return binary.AppendUvarint(out, v.Uint())
	case v.CanInt():
		return binary.AppendVarint(out, v.Int())
	case kind == reflect.Bool && v.Bool():
		return append(out, 1)
	case kind == reflect.Bool, kind == reflect.Invalid, kind == reflect.Func:
		return append(out, 0)
	case kind == reflect.String:
		return append(binary.AppendUvarint(out, uint64(v.Len())), v.String()...)
	case kind == reflect.Pointer, kind == reflect.Interface:
		return encode(append(out, 1), v.Elem())
	case kind == reflect.Struct:
		for _, i := range fields(v.Type()) {
			out = encode(out, v.Field(i))
		}
		return out
	case kind == reflect.Slice, kind == reflect.Array:
		out = binary.AppendUvarint(out, uint64(v.Len()))
		for i := range v.Len() {
			out = encode(out, v.Index(i))
		}
		return out
	case kind == reflect.Map:
		out = binary.AppendUvarint(out, uint64(v.Len()))
		start, items := len(out), make([][]byte, 0, v.Len())
		for each := v.MapRange(); each.Next(); {
			from := len(out)
			out = encode(encode(out, each.Key()), each.Value())
			items = append(items, out[from:])
		}
		slices.SortFunc(items, bytes.Compare)
		return append(out[:start], bytes.Join(items, nil)...)
	}
	panic(fmt.Errorf("cannot hash a %s", v.Type()))
}

func fields(t reflect.Type) []int {
	indexes, known := fieldsOf[t]
	if !known {
		for i := range t.NumField() {
			if !slices.Contains(ignored, t.Field(i).Name) {
				indexes = append(indexes, i)
			}
		}
		fieldsOf[t] = indexes
	}
	return indexes
}
