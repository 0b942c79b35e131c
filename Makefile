# Every job is one word. `make` alone lists them, the everyday ones first. test/run.ts chooses and runs the test files.
# Bun itself is a development dependency: npm (or a bun on the PATH) installs the pinned one below node_modules.

BUN := node_modules/.bin/bun
BIOME := node_modules/.bin/biome
RUN := $(BUN) test/run.ts
AGAIN := --no-print-directory
STAMP := node_modules/.installed
VERSION := $(shell sed -n 's/.*"version": "\(.*\)".*/\1/p' package.json)
COMMIT := $(shell [ -e .git ] && git describe --always --dirty --abbrev=12 2>/dev/null || echo unknown)
CODE := $(shell find src -name '*.ts' 2>/dev/null)
SOURCES := $(CODE) dist/console dist/notices
COMMA := ,
# The build and the tests set it themselves.
unexport NODE_ENV
# A proxy cannot reach the servers of a test. Installations still need it.
LOOPBACK := localhost,127.0.0.1,127.0.0.0/8,::1
NOT_PROXIED := $(or $(no_proxy),$(NO_PROXY))
export no_proxy := $(or $(filter *,$(NOT_PROXIED)),$(NOT_PROXIED)$(if $(NOT_PROXIED),$(COMMA))$(LOOPBACK))

# Each target that this file describes is a job, and no file.
.PHONY: FORCE $(shell sed -n 's/^\([a-z0-9-]*\):.*\#\# .*/\1/p' $(MAKEFILE_LIST))
help: ## List these targets
	@awk -F':.*## ' '/^##/ {print substr($$0, 4)} /^[a-z0-9-]+:.*## / {printf "  make %-16s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

## Every day
run: dist/kvraft ## Build, start a three-node cluster on this machine, and open a REPL on it
	@dist/kvraft dev --etcd
test: dist/notices ## The quick tests: check, the tests in virtual time, a few seeds of the simulator, and a smoke test of the binary
	@$(MAKE) $(AGAIN) -j2 check dist/kvraft
	@$(RUN) quick
build: dist/kvraft library client dist/program/main.js ## Build the one binary, dist/kvraft, and the contents of both npm packages. AOT=0: as bytecode
check: $(STAMP) ## Types, lint, format, unused exports, the client's declarations, and whether the edits of canaries and mutations still match the source
	$(BUN) check
	$(BUN) check -p web
	$(BIOME) check --error-on-warnings
	$(BUN) node_modules/knip/bin/knip-bun.js
	$(BUN) test/faults/check-edits.ts
	$(BUN) ops/package/declarations.ts --check
format: $(STAMP) ## Rewrite the sources in the house format
	$(BIOME) check --write
references: $(STAMP) ## Write the client's declarations and the pages of docs/reference from the code
	$(BUN) ops/package/declarations.ts
	@$(MAKE) $(AGAIN) build
	UPDATE=1 $(RUN) test/e2e/manual/references.test.ts
clean: ## Remove what was built and installed
	rm -rf dist node_modules THIRD-PARTY-NOTICES

## More tests
unit searches: dist/notices
e2e test-landing test-rest: build dist/bytecode/kvraft
unit: ## Tests of the parts, in process
searches: ## The simulator with its canaries, and crashes at every step of the log and the store
e2e: ## Tests of the built binary and the package: kill -9, damage, the README's commands (needs Python)
test-landing: ## What a change must pass after `make test`, with fixed seeds (needs Debian, Go, Python, micromamba)
test-rest: ## What `make test` leaves out of unit, e2e and searches. SLOW=1 tries more seeds
test-outside: build ## kvraft with Kubernetes, etcd, Patroni, nginx, S3 and its earlier releases, installed in the cache directory (needs Debian, Go, Python, micromamba): ONLY=nginx, LANES=2
unit searches e2e test-landing test-rest test-outside:
	@$(RUN) $(@:test-%=%)
PYTHON_TOOLS := $(CURDIR)/node_modules/.python/bin
test-python: dist/kvraft python-package ## The Python client: lint, format, types, its derived form, and its tests against the binary (needs Python)
	cd python && $(PYTHON_TOOLS)/ruff check . ../docs/recipes && $(PYTHON_TOOLS)/ruff format --check . ../docs/recipes && $(PYTHON_TOOLS)/mypy
	cd python && $(PYTHON_TOOLS)/python derive.py --check && $(PYTHON_TOOLS)/python reference.py --check && $(PYTHON_TOOLS)/pytest --quiet
python-format: $(PYTHON_TOOLS)/.installed ## Format the Python client, and derive its synchronous form and its reference (needs Python)
	cd python && $(PYTHON_TOOLS)/ruff format . ../docs/recipes && $(PYTHON_TOOLS)/python derive.py && $(PYTHON_TOOLS)/python reference.py
test-all: test ## test, then test-rest
	@$(MAKE) $(AGAIN) test-rest
MACHINE_PROGRAMS := dist/kvraft dist/program/main.js dist/targets/linux-arm64/kvraft
test-machines: $(MACHINE_PROGRAMS) ## systemd, packages, power cuts, memory limits, kubeadm, Helm and arm64, under QEMU (needs root, Debian on x64, Go, micromamba): ONLY=units
	@$(RUN) $@
# Each part is a job of .github/workflows/long.yml.
RELEASE_PARTS := storage backups standby network upgrades etcd kubernetes packages cluster machines kubelet seeds worlds fuzz chaos mutations
test-release: test-tools ## What .ci/run leaves out, by subject, and searches with fresh seeds. It takes hours, so PART=storage runs one part (needs root, and what test-outside and test-machines need)
	$(if $(filter-out $(RELEASE_PARTS),$(PART)),$(error Cannot run the part $(PART): the parts are $(RELEASE_PARTS)))
	@$(MAKE) $(AGAIN) --keep-going -j1 $(addprefix release-,$(or $(PART),$(RELEASE_PARTS)))
test-results: $(STAMP) ## List the test files that have failed, were flaky or have not run on this commit
	@$(BUN) test/results.ts
test-times: $(STAMP) ## List the test files that have run on this commit by their wall time, the slowest first
	@$(BUN) test/results.ts --times
sim: dist/console ## Random worlds in virtual time: RUNS=100, or SEED=n with TRACE=1, SHRINK=1
	@$(BUN) test/faults/sim/main.ts
sim-standby: dist/console ## A standby in the simulator, of kvraft or with SOURCE=etcd. RUNS, FROM, SEED and TRACE as for sim
	@$(BUN) test/faults/sim/standby/main.ts
traces: dist/console ## A hash of each seed's trace, to compare before and after a restructuring: RUNS=200
	@$(BUN) test/faults/sim/traces.ts
canaries: dist/console ## How many seeds the simulator needs to find each deliberate fault; rewrites its table
	@$(BUN) test/faults/sim/canary-table.ts
mutations: dist/notices ## Whether the tests notice each broken rule of the Raft core: ONLY=pre-vote. Or Stryker's mutants of a file: ONLY=src/api/conditions.ts, TESTS=files
	@$(BUN) $(if $(filter src/%,$(ONLY)),test/mutations/main.ts,test/unit/raft/mutations.ts) '$(ONLY)'
fuzz: dist/console ## Random bytes into everything that reads bytes: SECONDS=60 for each target, TARGET=name for one
	@$(BUN) test/faults/fuzz/main.ts $(TARGET) --seconds $(or $(SECONDS),60)
SCHEMATHESIS ?= $(CURDIR)/node_modules/.schemathesis/bin/schemathesis
fuzz-http: dist/kvraft $(SCHEMATHESIS) ## Requests made from the OpenAPI document, by Schemathesis (needs Python): MINUTES=10, SEED=n
	@$(BUN) test/unit/protocols/http/fuzz-main.ts $(SCHEMATHESIS)
chaos: dist/kvraft ## The built binary through kill -9, partitions, silence, full and hanging disks, strangers: MINUTES=10, SEED=n, NODES=3, HISTORY=file, SECURE=key or 1, REJOIN=1
	@test/faults/chaos/in-own-network $(BUN) test/faults/chaos/main.ts
chaos-python: dist/kvraft $(PYTHON_TOOLS)/.installed ## Python workers through kills, pauses and partitions, and then with deliberate faults (needs Python): FAULTS=100, SEED=n
	@$(BUN) test/faults/chaos/python-main.ts $(PYTHON_TOOLS)/python
programs: dist/kvraft ## Random programs on the client library, and a cluster that is killed, replaced and made anew: MINUTES=10, SEED=n
	@$(BUN) test/faults/programs/main.ts
# Some shells export a NAME of their own.
BENCH := bench-$(if $(filter command line,$(origin NAME)),$(NAME),most)
bench: $(BENCH) ## One benchmark: NAME=store. NAME=list names them all. Without NAME, most of them run

## Packages and installation
library: dist/.library ## Compile the library to JavaScript with declarations, which `npm pack` makes a package of
client: dist/kvraft-client-$(VERSION).tgz ## Pack the client alone, as dist/kvraft-client-VERSION.tgz
python-package: $(PYTHON_TOOLS)/.installed ## The wheel and the sdist of the Python client, in dist/python (needs Python)
	@rm -rf dist/python
	$(PYTHON_TOOLS)/python -m build --quiet --no-isolation --outdir dist/python python
PREFIX ?= /usr/local
# The shell, sed or systemd would interpret these characters.
PREFIX_FLAWS = $(strip $(foreach char," ' ` \ $$ % & |,$(findstring $(char),$(PREFIX))))
# Builds only when there is no binary: `sudo make install` must not run npm as root.
install: $(if $(wildcard dist/kvraft),,dist/kvraft) ## Install the built binary and the systemd unit: PREFIX=/usr/local, DESTDIR
	$(if $(PREFIX_FLAWS),$(error Cannot install kvraft: PREFIX has $(PREFIX_FLAWS) in it; choose another directory))
	@ops/package/install-built.sh "$(PREFIX)" "$(DESTDIR)"
uninstall: ## Remove what `make install` has installed; configuration and data stay
	rm -f "$(DESTDIR)$(PREFIX)/bin/kvraft" "$(DESTDIR)$(PREFIX)/lib/systemd/system/kvraft.service"
release: dist/program/main.js client python-package ## Archives, image, packages, clients, chart and SBOMs, reproducibly, in dist/release (needs Debian, Go, Python): TARGETS=linux-x64,darwin-arm64, ROOTS=directory
	@ops/release/release.sh
LINUX_BINARIES := $(patsubst %,dist/targets/%/kvraft,$(subst $(COMMA), ,$(or $(TARGETS),linux-x64 linux-arm64)))
image: $(LINUX_BINARIES) ## The container image and kubeadm's variant, as OCI archives in dist/release (needs Debian): TARGETS=linux-x64
	@ops/release/image.sh dist/release $^
packages: dist/program/main.js $(LINUX_BINARIES) ## The deb and rpm packages, in dist/release (needs Go): TARGETS=linux-x64
	@ops/release/packages.sh dist/release $(LINUX_BINARIES)

# ---- The files that the jobs need ----

$(STAMP): package.json package-lock.json
	@if command -v npm >/dev/null; then npm ci --include=dev --no-audit --no-fund --loglevel=error; \
	elif command -v bun >/dev/null; then bun install --frozen-lockfile; \
	else echo 'Cannot install the dependencies: neither npm nor bun is on the PATH; install Node.js, which brings npm' >&2; exit 1; fi
	@$(BUN) --version >/dev/null 2>&1 || $$(command -v node || command -v bun) node_modules/bun/install.js
	@touch $@
$(PYTHON_TOOLS)/.installed: python/pyproject.toml | $(STAMP)
	python3 -m venv node_modules/.python
	$(PYTHON_TOOLS)/pip install --quiet --disable-pip-version-check --group python/pyproject.toml:dev
	@touch $@
$(SCHEMATHESIS): | $(STAMP)
	python3 -m venv node_modules/.schemathesis
	node_modules/.schemathesis/bin/pip install --quiet schemathesis==4.32.5 hypothesis==6.187.2

# Bun calls compiling ahead of time experimental. So only the target on which all tests have passed that way gets it.
AOT_TARGET := linux-x64
AOT ?= $(shell [ "$$(uname -sm)" = 'Linux x86_64' ] && getconf GNU_LIBC_VERSION >/dev/null 2>&1 && echo 1)
# --aot-harden costs more than half as much CPU time again. --aot-order and --trim gain nothing that can be measured.
MACHINE_CODE := --aot
BYTECODE := --bytecode --sourcemap
OWN_CODE := $(if $(filter 1,$(AOT)),$(MACHINE_CODE),$(BYTECODE))
COMPILE = ops/package/compile.sh '$(BUN)' '$(VERSION)' '$(COMMIT)' $@
BINARY_INPUTS := $(STAMP) $(SOURCES) Makefile ops/package/compile.sh dist/.commit
dist/kvraft: $(BINARY_INPUTS)
	@$(COMPILE) $(OWN_CODE)
dist/bytecode/kvraft: $(BINARY_INPUTS)
	@$(COMPILE) $(BYTECODE)
dist/targets/%/kvraft: $(BINARY_INPUTS)
	@$(COMPILE) --target=bun-$* $(if $(filter $(AOT_TARGET),$*),$(OWN_CODE),$(BYTECODE))
# Changes only when the commit or AOT does, so that the binary names the right commit and is not built for nothing.
dist/.commit: FORCE
	@mkdir -p dist; echo '$(COMMIT) $(AOT)' | cmp -s - $@ || echo '$(COMMIT) $(AOT)' > $@
dist/console: $(STAMP) $(wildcard web/*.* web/*/* src/protocols/json/kubernetes/* src/api/*.ts)
	ops/package/build.sh console
dist/notices: $(CODE) dist/console ops/package/notices.ts
	ops/package/build.sh notices
dist/.library: $(STAMP) $(SOURCES) tsconfig.json tsconfig.library.json $(patsubst %,ops/package/%.ts,bundles commonjs prune reached)
	ops/package/build.sh library
	@touch $@
dist/program/main.js: $(STAMP) $(SOURCES) ops/package/build.sh dist/.commit
	ops/package/build.sh program
dist/kvraft-client-$(VERSION).tgz: dist/.library ops/package/client.ts ops/package/client-readme.md $(wildcard ops/package/declarations/*)
	@rm -rf dist/client
	$(BUN) ops/package/client.ts dist/client
	@cd dist/client && ../../$(BUN) pm pack --quiet --destination .. >/dev/null

-include test/jobs.mk
