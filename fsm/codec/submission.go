//go:build !goverter

package codec

import (
	"fmt"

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
