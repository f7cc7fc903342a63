//go:build !goverter

package codec

import (
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// EncodeSubmission returns equal bytes for equal submissions. s must be valid.
func EncodeSubmission(s model.JobSpec) model.EncodedSubmission {
	// Marshal fails only on invalid UTF-8, which a valid submission does not have.
	out, _ := proto.MarshalOptions{Deterministic: true}.Marshal(SpecToProto(s))
	return out
}

// DecodeSubmission is the inverse of EncodeSubmission. The result is valid, and the caller may modify it.
func DecodeSubmission(encoded model.EncodedSubmission) (model.JobSpec, error) {
	var p replogv1.JobSpec
	if err := proto.Unmarshal(encoded, &p); err != nil {
		return model.JobSpec{}, fmt.Errorf("%w: decode submission: %w", model.ErrInvalid, err)
	}
	s := SpecFromProto(&p)
	return s, s.ValidateRepeatable()
}

// PeekSubmission returns the SparkSubmit and Supervise of a submission. It skips the other fields, which can have
// megabytes, so a list can call it for each row.
func PeekSubmission(encoded model.EncodedSubmission) (sparkSubmit, supervise bool) {
	fields := (*replogv1.JobSpec)(nil).ProtoReflect().Descriptor().Fields()
	for {
		number, _, size := protowire.ConsumeField(encoded)
		switch { // a bool is encoded only if it is true
		case size < 0:
			return sparkSubmit, supervise
		case number == fields.ByName("spark_submit").Number():
			sparkSubmit = true
		case number == fields.ByName("supervise").Number():
			supervise = true
		}
		encoded = encoded[size:]
	}
}
