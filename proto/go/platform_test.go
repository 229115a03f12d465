// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock_test

import (
	"context"
	"errors"
	"fmt"
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rlock"
)

// otherSystem imports packages for a type check. Of those that the module uses, only syscall has
// other declarations than on this system.
type otherSystem struct {
	host    types.Importer
	syscall *types.Package
}

func (s otherSystem) Import(path string) (*types.Package, error) {
	if path == "syscall" {
		return s.syscall, nil
	}
	return s.host.Import(path)
}

// parsePackage returns the files that a build for the system would compile.
func parsePackage(t *testing.T, system *build.Context, positions *token.FileSet,
	path string) (files []*ast.File) {
	found, err := system.Import(path, ".", 0)
	must(t, err)
	for _, name := range found.GoFiles {
		file, err := parser.ParseFile(positions, filepath.Join(found.Dir, name), nil, 0)
		must(t, err)
		files = append(files, file)
	}
	return files
}

// A build for another system first compiles the standard library, which is slow. A type check needs
// only its declarations. tests/release/packages/install_go.sh does the real builds.
func TestTypesOnOtherSystems(t *testing.T) {
	build.Default.CgoEnabled = false // or the importer runs the C compiler
	positions := token.NewFileSet()
	host := importer.ForCompiler(positions, "source", nil)
	for _, target := range []string{"windows/amd64", "darwin/arm64", "freebsd/amd64", "linux/386"} {
		system := build.Default
		system.GOOS, system.GOARCH, _ = strings.Cut(target, "/")
		sizes := types.SizesFor("gc", system.GOARCH)

		// The internal imports of syscall do not match, but its exported declarations are complete.
		lenient := types.Config{Importer: host, Sizes: sizes, Error: func(error) {}}
		lenient.IgnoreFuncBodies = true
		files := parsePackage(t, &system, positions, "syscall")
		syscall, _ := lenient.Check("syscall", positions, files, nil)

		strict := types.Config{Importer: otherSystem{host, syscall}, Sizes: sizes}
		files = parsePackage(t, &system, positions, ".")
		if _, err := strict.Check("rlock", positions, files, nil); err != nil {
			t.Errorf("%s: %v", target, err)
		}
	}
}

func TestAdviceWithoutADaemon(t *testing.T) {
	t.Parallel()
	c := rlock.NewClient(rlock.Socket(filepath.Join(t.TempDir(), "none")))
	defer c.Close()
	_, err := c.Acquire(ctx, "k", nil)
	mustMatchOnly(t, err, rlock.ErrUnavailable)
	mustSay(t, err, "start rlockd, or set RLOCK_SOCKET")

	eventually(t, "a missed deadline has the advice", func() bool {
		short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		defer cancel()
		_, err = c.Acquire(short, "k", nil)
		mustMatchOnly(t, err, rlock.ErrUnavailable)
		return strings.Contains(err.Error(), "start rlockd")
	})
}

func TestErrorsThatAMockBuilds(t *testing.T) {
	for reason, kind := range map[string]error{
		"held": rlock.ErrHeld, "not_held": rlock.ErrLost, "unavailable": rlock.ErrUnavailable,
	} {
		err := fmt.Errorf("wrapped: %w", &rlock.Error{Reason: reason})
		mustMatchOnly(t, err, kind)
		mustSay(t, err, reason)
	}
	for _, zero := range []*rlock.Error{{}, nil} {
		mustMatchOnly(t, zero, nil)
		mustSay(t, zero, "rlock: unknown error")
		if os.IsTimeout(zero) || zero.Temporary() || errors.Is(zero, context.DeadlineExceeded) {
			t.Fatalf("%#v is a timeout", zero)
		}
	}
}
