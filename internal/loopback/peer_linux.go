package loopback

import (
	"encoding/binary"
	"math"
	"net/netip"

	"golang.org/x/sys/unix"
)

// socketID is struct inet_diag_sockid of sock_diag(7). Ports and addresses are in network byte order.
type socketID struct {
	LocalPort, RemotePort [2]byte
	Local, Remote         [16]byte
	Interface             uint32
	Cookie                uint64
}

// diagRequest is a netlink message with a struct inet_diag_req_v2.
type diagRequest struct {
	Header           unix.NlMsghdr
	Family, Protocol uint8
	_                [6]byte
	ID               socketID
}

// diagResponse is a netlink message with a struct inet_diag_msg.
type diagResponse struct {
	Header     unix.NlMsghdr
	_          [4]byte
	ID         socketID
	_          [12]byte
	UID, Inode uint32
}

// socketOwner asks the kernel about one TCP socket. Reading /proc/net/tcp would take milliseconds, and can miss a
// socket while others are closed.
func socketOwner(local, remote netip.AddrPort) (uid int, known bool) {
	const anyCookie = math.MaxUint64
	req := diagRequest{Family: unix.AF_INET6, Protocol: unix.IPPROTO_TCP, ID: socketID{Cookie: anyCookie}}
	req.Header = unix.NlMsghdr{Len: uint32(binary.Size(req)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST}
	if local.Addr().Unmap().Is4() {
		req.Family = unix.AF_INET
	}
	binary.BigEndian.PutUint16(req.ID.LocalPort[:], local.Port())
	binary.BigEndian.PutUint16(req.ID.RemotePort[:], remote.Port())
	copy(req.ID.Local[:], local.Addr().Unmap().AsSlice())
	copy(req.ID.Remote[:], remote.Addr().Unmap().AsSlice())
	resp, err := req.send()
	if err != nil || resp.Header.Type != unix.SOCK_DIAG_BY_FAMILY {
		return 0, false
	}
	// A closed socket has no inode, and may show root as its owner. Once it is gone, the kernel returns a listener on
	// its port instead.
	return int(resp.UID), resp.Inode != 0 && resp.ID.RemotePort == req.ID.RemotePort
}

func (req diagRequest) send() (resp diagResponse, err error) {
	const kind = unix.SOCK_DGRAM | unix.SOCK_CLOEXEC | unix.SOCK_NONBLOCK
	fd, err := unix.Socket(unix.AF_NETLINK, kind, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return resp, err
	}
	defer func() { _ = unix.Close(fd) }()
	message, _ := binary.Append(nil, binary.NativeEndian, req) // its size is fixed
	if _, err := unix.Write(fd, message); err != nil {
		return resp, err
	}
	message = make([]byte, binary.Size(resp))
	n, err := unix.Read(fd, message) // the kernel has responded during the write
	if err == nil {
		_, err = binary.Decode(message[:n], binary.NativeEndian, &resp)
	}
	return resp, err
}
