# Packages and releases. Run make -C deploy for a list of targets.

include ../tools/common.mk

# Timestamps come from the commit, which makes packages reproducible.
PACKAGES_FOR ?= amd64 arm64
PACKAGE_DIR  ?= $(ROOT)/dist
export SOURCE_DATE_EPOCH ?= $(shell git log -1 --format=%ct)
WHEELS_FOR   ?= linux darwin

package: $(TOOLS)/nfpm ## build tarballs, deb, rpm, OCI images and wheels in dist/ (PACKAGES_FOR=architectures)
	@rm -rf $(PACKAGE_DIR) $(CACHE)/package && mkdir -p $(PACKAGE_DIR) $(CACHE)/package
	@for arch in $(PACKAGES_FOR); do \
		echo "build for $$arch"; \
		GO=$(GO) GOOS=linux GOARCH=$$arch deploy/package/build.sh $(CACHE)/package/hearth-$$arch; \
	done
	@GO=$(GO) deploy/package/licenses.sh >$(CACHE)/package/THIRD-PARTY-LICENSES
	@$(GO) build -o $(CACHE)/package/dist ./deploy/dist
	@version="$$($(GO) version -m $(CACHE)/package/hearth-$(firstword $(PACKAGES_FOR)) | awk '$$1 == "mod" { print $$3 }')"; \
	version="$${version#v}"; \
	$(CACHE)/package/dist manual -version "$$version" -configuration docs/reference/configuration.md $(CACHE)/package; \
	for arch in $(PACKAGES_FOR); do \
		deploy/package/tarball.sh $(CACHE)/package/hearth-$$arch $(CACHE)/package "$(PACKAGE_DIR)/hearth_$${version}_linux_$$arch.tar.gz"; \
		for kind in deb rpm; do \
			VERSION="$$version" ARCH=$$arch BINARY=$(CACHE)/package/hearth-$$arch GENERATED=$(CACHE)/package \
				$(TOOLS)/nfpm package --config deploy/package/nfpm.yaml --packager $$kind --target $(PACKAGE_DIR)/; \
		done; \
		$(CACHE)/package/dist image -version "$$version" -arch $$arch -binary $(CACHE)/package/hearth-$$arch \
			-licenses $(CACHE)/package/THIRD-PARTY-LICENSES "$(PACKAGE_DIR)/hearth_$${version//+/-}_$$arch.oci.tar"; \
	done
	@$(MAKE) -C deploy wheels
	@$(CACHE)/package/dist sums $(PACKAGE_DIR)
	@cat $(PACKAGE_DIR)/SHA256SUMS

wheels: venv-tools ## build only the Python wheels (PACKAGES_FOR=architectures, WHEELS_FOR=operating systems)
	@for os in $(WHEELS_FOR); do for arch in $(PACKAGES_FOR); do \
		GO=$(GO) GOOS=$$os GOARCH=$$arch deploy/package/wheel.sh $(PACKAGE_DIR); \
	done; done

ARM64_VM := $(CACHE)/vm-arm64

$(ARM64_VM)/root.cpio: $(ROOT)/test/e2e/vm/image-arm64.sh | package-tools
	$< $(ARM64_VM)

.PHONY: package-tools
package-tools:
	@$(call need,ip rpm rpm2archive cpio systemd-analyze,iproute2 rpm rpm2cpio cpio systemd)
	@$(call need,podman crun,podman crun)
	@$(call need,qemu-system-aarch64 mmdebstrap,qemu-system-arm mmdebstrap)

check: package-tools $(ARM64_VM)/root.cpio package ## check that the packages are reproducible and run a job; needs root
	umask 077; $(MAKE) -C deploy package PACKAGE_DIR=$(CACHE)/package-again
	cmp $(PACKAGE_DIR)/SHA256SUMS $(CACHE)/package-again/SHA256SUMS
	HEARTH_PACKAGES=$(PACKAGE_DIR) HEARTH_ARM64_VM=$(ARM64_VM) $(GO) test -tags packages -count=1 $(call timeout,20m) \
		$(call run,^Test(Deb|RPM|Tarball|Container|ARM64|Packages|SystemdUnits)_) ./deploy/dist

alerts: $(TOOLS)/promtool ## test the Prometheus alert rules
	$(TOOLS)/promtool check rules deploy/prometheus/alerts.yml
	$(TOOLS)/promtool test rules deploy/prometheus/alerts_test.yml

vuln: ## check for known vulnerabilities; needs network access
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.9.0 ./...

# --- release -----------------------------------------------------------------
# See docs/internals/checklists/release.md.

TAG ?=
RELEASES := cmd/testdata/releases

.PHONY: valid-tag
valid-tag:
	@[[ "$$TAG" =~ ^v[0-9]+\.[0-9]+\.[0-9]+$$ ]] || { echo "TAG=$$TAG: must be a version such as v0.1.0" >&2; exit 1; }
valid-tag: export TAG := $(TAG)

# Only a release refuses an older Go. The other targets must work with a distribution's, which cannot fetch a newer one.
.PHONY: patched-go
patched-go:
	@wanted=$$(awk '$$1 == "toolchain" { print $$2 }' go.mod); found=$$($(GO) env GOVERSION | grep -oE '^go[0-9.]+( |-|$$)' | tr -d ' -' || true); \
	printf '%s\n' "$$wanted" "$$found" | sort --check=quiet --version-sort || { \
		echo "a release needs $$wanted or later for its security fixes, but this is $$($(GO) env GOVERSION):" \
			"install it, or set GOTOOLCHAIN=auto" >&2; exit 1; }

release-fixture: FIXTURE = $(or $(TAG),$(shell git rev-parse --short=8 HEAD))
release-fixture: ## add a sample of the data that later versions must open (TAG=v0.1.0; default: the current commit)
	$(GO) test -count=1 -run '^TestReleases_DataOpens' ./cmd/hearth -record $(FIXTURE)
	$(GO) test -count=1 -run '^TestReplay_Newest' ./fsm
	cp -n fsm/testdata/replay/newest.zst fsm/testdata/replay/$(FIXTURE).zst

# Go takes the binary's version from the tag, and package names the files after the binary's version.
release: valid-tag patched-go ## build the files and notes of a tagged release in dist/ (TAG=v0.1.0)
	@[ "$$(git describe --tags --exact-match)" = $(TAG) ] || { echo "HEAD is not $(TAG): check out the tag" >&2; exit 1; }
	@[ -z "$$(git status --porcelain)" ] || { echo "the work tree has changes: build from a clean clone" >&2; exit 1; }
	@[ -d $(RELEASES)/$(TAG) ] || { echo "$(TAG) has no fixture: run make -C deploy release-fixture before tagging" >&2; exit 1; }
	@grep -qxF '## $(TAG:v%=%)' CHANGELOG.md || { echo "CHANGELOG.md needs a section $(TAG:v%=%)" >&2; exit 1; }
	@$(MAKE) -C deploy package
	@grep -qF ' hearth_$(TAG:v%=%)_' $(PACKAGE_DIR)/SHA256SUMS || { echo "Go did not stamp $(TAG): see go version -m" >&2; exit 1; }
	@awk '/^## / { on = $$2 == "$(TAG:v%=%)"; next } on' CHANGELOG.md >$(PACKAGE_DIR)/NOTES.md

BREAK ?=

proto-image: $(TOOLS)/buf ## update the protobuf baseline of the APIs (BREAK=1 allows breaking changes)
	@if [ -e proto/image.binpb ] && [ -z "$(BREAK)" ]; then $(BUF) breaking --against proto/image.binpb; fi
	$(BUF) build --exclude-source-info -o proto/image.binpb

record-demo: build install-spark ## record the README's terminals; needs Python
	SPARK_HOME= tools/record-demo.sh docs/images/demo.svg 120x24 'hearth demo'
	SPARK_HOME=$(CACHE)/spark/$(SPARK_VERSION)/pyspark \
		tools/record-demo.sh docs/images/follow.svg 80x16 'hearth spark submit examples/spark/sales.py'
