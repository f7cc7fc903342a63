package diagnose

import "regexp"

// kerberosRules recognize the errors of Java's Kerberos client, and of Hadoop and Hive around it.
func kerberosRules() []rule {
	return []rule{
		{
			// Java reports the same for a principal with only RC4 keys, as older Active Directory accounts have.
			pattern: regexp.MustCompile(`Unable to obtain password from user`),
			cause:   "the keytab has no key for the Kerberos principal, or only RC4 keys",
			executor: "pass a --principal that `klist -ke KEYTAB` lists with an AES key, " +
				"or export a keytab with AES keys",
		},
		{
			pattern:  regexp.MustCompile(`Client not found in Kerberos database|Clients credentials have been revoked`),
			cause:    "the KDC does not know the principal, or has disabled it",
			executor: "ask its administrator",
		},
		{
			pattern: regexp.MustCompile(`LoginException: (Checksum failed|Pre-authentication information was invalid|` +
				`Integrity check on decrypted field failed)`),
			cause:    "the KDC refused the keytab, which is probably outdated",
			executor: "export a new one, and submit it or store it with `hearth secret set`",
		},
		{
			pattern:  regexp.MustCompile(`Clock skew too great`),
			cause:    "the clocks of the worker and the KDC differ",
			executor: "synchronize both with NTP",
		},
		{
			pattern: regexp.MustCompile(`LoginException: .*(timed out|Connection refused|Unreachable|unreachable|` +
				`No route to host|Name or service not known|name resolution|Cannot (locate KDC|get kdc)).*|` +
				`PortUnreachableException|Can't get Kerberos realm|Cannot locate default realm`),
			cause:    "the driver cannot reach a Kerberos KDC",
			executor: "check the KDC, and /etc/krb5.conf on the workers",
		},
		{
			pattern:  regexp.MustCompile(`SIMPLE authentication is not enabled`),
			cause:    "HDFS needs Kerberos, but the job's Hadoop configuration does not turn it on",
			executor: "give the workers your core-site.xml and hdfs-site.xml",
		},
		{
			pattern:  regexp.MustCompile(`InvalidToken\W.*(is expired|has expired|can't be found in cache)`),
			cause:    "a Kerberos delegation token has expired",
			executor: "submit with --principal and --keytab, or see in the driver's log why it got no new token",
		},
		{
			pattern: regexp.MustCompile(`Client cannot authenticate via:\[[\w, ]*KERBEROS[\w, ]*\]|` +
				`GSS initiate failed|Failed to find any Kerberos tgt|Can't get Master Kerberos principal`),
			cause: "a service needs Kerberos credentials",
			executor: "submit with --principal and --keytab, and list other file systems in " +
				"spark.kerberos.access.hadoopFileSystems",
			driver:  "submit with --principal and --keytab",
			program: "run kinit first, with a keytab from --secret file:VARIABLE=NAME",
		},
	}
}
