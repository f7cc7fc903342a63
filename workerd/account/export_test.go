//go:build linux

package account

const (
	FirstOwnerUID = firstOwnerUID
	AccountTTL    = accountTTL
)

var LoginName = loginName

func (c *Config) SetHardLinksSysctl(path string) { c.hardLinksSysctl = path }
