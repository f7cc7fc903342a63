// Package convert translates between the types of model, api and wire and the messages in
// proto/cluster/v1.
//
// "make proto" generates most functions with goverter from the declarations in convert.go.
// manual.go covers oneofs and messages whose shape differs from the struct. It calls generated code,
// so a build tag hides it from the generator.
//
// A nil message converts to the zero value. Slices and maps of the same type on both sides, such as
// task payloads, are shared rather than copied and must not be modified afterwards. Package rpc
// validates requests, and holds the round-trip tests because they go through its codec.
package convert
