//go:build linux

package launcher

const DriverTLSDir = driverTLSDir

var MkdirShm = (*Launcher).mkdirShm

func DriverTLSWith(caBundle string) *DriverTLS {
	return &DriverTLS{caBundle: func() []byte { return []byte(caBundle) }}
}
