// Package silence provides a context that expires when a peer stops responding, and not when the work takes long.
//
// The code that sets the limit calls [WithLimit]. The code that talks to the peer calls [Await] and [Heard], which do
// nothing in a context without a limit. All other time is free, such as that for a prompt or a write to a slow pipe.
package silence
