//go:build !linux

package daemon

import "syscall"

// Attributes returns the attributes to run a process as account in its own process group.
func Attributes(account *syscall.Credential, _ syscall.Signal) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Credential: account, Setpgid: true}
}
