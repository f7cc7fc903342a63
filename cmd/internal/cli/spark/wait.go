package spark

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

// The properties that say whether spark-submit waits for a driver in cluster mode.
const (
	standaloneWaitProperty = "spark.standalone.submit.waitAppCompletion"
	yarnWaitProperty       = "spark.yarn.submit.waitAppCompletion"
	kubernetesWaitProperty = "spark.kubernetes.submission.waitAppCompletion"
)

// chooseWait decides how long `hearth spark submit` waits if its flags do not. It follows the job, because a script
// that was written for spark-submit takes exit code 0 to mean that the job has succeeded. It removes the other cluster
// managers' wait properties from props.
func (f *sparkFlags) chooseWait(cmd *cobra.Command, props map[string]string) {
	is := func(key, value string) bool { return strings.EqualFold(strings.TrimSpace(props[key]), value) }
	var confirmed bool
	var declinedBy string
	for _, key := range []string{standaloneWaitProperty, kubernetesWaitProperty, yarnWaitProperty} {
		confirmed = confirmed || is(key, "true")
		if is(key, "false") {
			declinedBy = key
		}
	}
	delete(props, yarnWaitProperty)
	delete(props, kubernetesWaitProperty)

	chosen := f.Detach || f.Follow || cmd.Flags().Changed("wait")
	supervised, _ := model.ParseBool(props["spark.driver.supervise"]) // Spec reports an error
	switch {
	case chosen, f.Recurring.Scheduled():
	case supervised, f.Out.Format == cmdutil.FormatJSON:
		f.Wait = is(standaloneWaitProperty, "true")
	case cmd.Flags().Changed("follow"): // --follow=false declines the output, not the exit code
		f.Wait = true
	case declinedBy != "" && !confirmed:
		f.Detach = true
		cmd.PrintErrf("hearth: not waiting for the job's result, because %s is false\n", declinedBy)
	default:
		f.Follow = true
	}
}
