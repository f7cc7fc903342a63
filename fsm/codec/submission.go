//go:build !goverter

package codec

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// SubmissionToProto converts a submission.
func SubmissionToProto(s model.JobSpec) *replogv1.Submission {
	if s.IsDriver() {
		return &replogv1.Submission{Driver: DriverSpecToProto(s), PythonLock: s.PythonLock}
	}
	return &replogv1.Submission{App: SpecToProto(s), PythonLock: s.PythonLock}
}

// SubmissionFromProto is the inverse of SubmissionToProto. It does not validate.
func SubmissionFromProto(p *replogv1.Submission) model.JobSpec {
	s := SpecFromProto(p.GetApp())
	if p.GetDriver() != nil {
		s = DriverSpecFromProto(p.GetDriver())
	}
	s.PythonLock = p.GetPythonLock()
	return s
}

// EncodeSubmission returns equal bytes for equal submissions. s must be valid.
func EncodeSubmission(s model.JobSpec) model.EncodedSubmission {
	// Marshal fails only on invalid UTF-8, which a valid submission does not have.
	out, _ := proto.MarshalOptions{Deterministic: true}.Marshal(SubmissionToProto(s))
	return out
}

// DecodeSubmission is the inverse of EncodeSubmission. The result is valid, and the caller may modify it.
func DecodeSubmission(encoded model.EncodedSubmission) (model.JobSpec, error) {
	var p replogv1.Submission
	if err := proto.Unmarshal(encoded, &p); err != nil {
		return model.JobSpec{}, fmt.Errorf("%w: decode submission: %w", model.ErrInvalid, err)
	}
	s := SubmissionFromProto(&p)
	return s, s.ValidateRepeatable()
}
