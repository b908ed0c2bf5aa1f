// The module of an application.
module example.org/app

go 1.21

toolchain go1.21.5

require (
	github.com/antlr4-go/antlr/v4 v4.13.1
	"github.com/acme/original" v1.2.3 // indirect
	golang.org/x/net v0.17.0 // indirect
	example.org/local v0.0.0
	github.com/bad/release v1.0.0
)

require gopkg.in/yaml.v3 v3.0.1

require github.com/docker/docker v24.0.7+incompatible

replace github.com/acme/original => github.com/acme/fork v1.2.4

replace (
	example.org/local => ../local
	golang.org/x/net v0.1.0 => golang.org/x/net v0.2.0
)

exclude github.com/bad/release v1.0.0

retract [v1.0.0, v1.0.5] // published by mistake
