//go:build !goverter

package codec

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// SubmissionToProto converts a submission.
func SubmissionToProto(s model.Submission) *replogv1.Submission {
	p := &replogv1.Submission{PythonLock: s.PythonLock}
	if s.App != nil {
		p.App = SpecToProto(*s.App)
	}
	if s.Driver != nil {
		p.Driver = DriverSpecToProto(*s.Driver)
	}
	return p
}

// SubmissionFromProto is the inverse of SubmissionToProto. It does not validate.
func SubmissionFromProto(p *replogv1.Submission) model.Submission {
	s := model.Submission{PythonLock: p.GetPythonLock()}
	if p.GetApp() != nil {
		s.App = new(SpecFromProto(p.GetApp()))
	}
	if p.GetDriver() != nil {
		s.Driver = new(DriverSpecFromProto(p.GetDriver()))
	}
	return s
}

// EncodeSubmission returns equal bytes for equal submissions. s must be valid.
func EncodeSubmission(s model.Submission) model.EncodedSubmission {
	// Marshal fails only on invalid UTF-8, which a valid submission does not have.
	out, _ := proto.MarshalOptions{Deterministic: true}.Marshal(SubmissionToProto(s))
	return out
}

// DecodeSubmission is the inverse of EncodeSubmission. The result is valid, and the caller may modify it.
func DecodeSubmission(encoded model.EncodedSubmission) (model.Submission, error) {
	var p replogv1.Submission
	if err := proto.Unmarshal(encoded, &p); err != nil {
		return model.Submission{}, fmt.Errorf("%w: decode submission: %w", model.ErrInvalid, err)
	}
	s := SubmissionFromProto(&p)
	return s, s.Validate()
}
