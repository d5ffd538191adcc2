package daemon

import "syscall"

// Attributes returns the attributes to run a process as account in its own process group, and to send it signal when
// this process dies.
func Attributes(account *syscall.Credential, signal syscall.Signal) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Credential: account, Setpgid: true, Pdeathsig: signal}
}
