module github.com/hearthd/hearth/tools/goverter

go 1.26.0

toolchain go1.26.12

tool github.com/jmattheis/goverter/cmd/goverter

require (
	github.com/dave/jennifer v1.6.0 // indirect
	github.com/jmattheis/goverter v1.11.1 // indirect
	golang.org/x/mod v0.42.0 // indirect
	golang.org/x/sync v0.24.0 // indirect
	golang.org/x/tools v0.52.0 // indirect
)
