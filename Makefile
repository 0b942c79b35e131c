# Every job is one word. `make` alone lists them.
# Bun itself is a development dependency: npm (or a bun on the PATH) installs the pinned one below node_modules.

BUN := node_modules/.bin/bun
BIOME := node_modules/.bin/biome
STAMP := node_modules/.installed
VERSION := $(shell sed -n 's/.*"version": "\(.*\)".*/\1/p' package.json)
COMMIT := $(shell git describe --always --dirty --abbrev=12 2>/dev/null || echo unknown)
CODE := $(shell find src -name '*.ts' 2>/dev/null)
SOURCES := $(CODE) dist/console dist/notices
# A test process ends too soon to gain from the last tier of the JIT, and has no spare core for the collector. Test files share
# the code that is loaded and compiled already. The servers of test/e2e run without these variables.
TEST := BUN_JSC_useFTLJIT=0 BUN_JSC_numberOfGCMarkers=1 test/e2e/stock/with-debian-hosts $(BUN) test --no-isolate

# The build and the tests set it themselves.
unexport NODE_ENV
# A proxy cannot reach the servers of a test. Installations still need it.
COMMA := ,
LOOPBACK := localhost,127.0.0.1,127.0.0.0/8,::1
NOT_PROXIED := $(or $(no_proxy),$(NO_PROXY))
export no_proxy := $(or $(filter *,$(NOT_PROXIED)),$(NOT_PROXIED)$(if $(NOT_PROXIED),$(COMMA))$(LOOPBACK))

.DEFAULT_GOAL := help
.PHONY: FORCE help build library client run test unit e2e sim sim-standby canaries mutations fuzz chaos programs check format clean

help: ## List these targets
	@grep -hE '^[a-z0-9-]+:.*## ' $(MAKEFILE_LIST) | sed 's/:.*## /\t/' | awk -F'\t' '{printf "  make %-16s %s\n", $$1, $$2}'

$(STAMP): package.json package-lock.json
	@if command -v npm >/dev/null; then npm ci --include=dev --no-audit --no-fund --loglevel=error; \
	elif command -v bun >/dev/null; then bun install --frozen-lockfile; \
	else echo 'Cannot install the dependencies: neither npm nor bun is on the PATH; install Node.js, which brings npm' >&2; exit 1; fi
	@$(BUN) --version >/dev/null 2>&1 || $$(command -v node || command -v bun) node_modules/bun/install.js
	@touch $@

# Bun calls compiling ahead of time experimental. So only the target on which all tests have passed that way gets it.
AOT_TARGET := linux-x64
AOT ?= $(shell [ "$$(uname -sm)" = 'Linux x86_64' ] && getconf GNU_LIBC_VERSION >/dev/null 2>&1 && echo 1)
# --aot-harden costs more than half as much CPU time again. --aot-order and --trim gain nothing that can be measured.
MACHINE_CODE := --aot
BYTECODE := --bytecode --sourcemap
OWN_CODE := $(if $(filter 1,$(AOT)),$(MACHINE_CODE),$(BYTECODE))

# Keeps class and function names (--minify alone would not), and reads no .env and no bunfig.toml of the directory it runs in.
# With --splitting, the binary loads only the code of its command. Source maps have a hash in their name, so those of earlier
# builds would pile up. The compiler's remarks are shown only if it fails.
COMPILE = echo 'Compiling $@'; rm -f $(@D)/*.js.map; \
	remarks=$$($(BUN) build --compile $(1) --minify-whitespace --minify-syntax --format=esm --splitting \
	  --no-compile-autoload-dotenv --no-compile-autoload-bunfig \
	  --define process.env.NODE_ENV='"production"' --define KVRAFT_VERSION='"$(VERSION)"' \
	  --define KVRAFT_COMMIT='"$(COMMIT)"' --outfile $@ src/main.ts 2>&1) || { status=$$?; printf '%s\n' "$$remarks" >&2; \
	  [ $$status -ne 137 ] || echo '$(KILLED)' >&2; exit 1; }
KILLED = Cannot build $@: the compiler was killed, probably for lack of memory; it needs about 400 MB
BINARY_INPUTS := $(STAMP) $(SOURCES) Makefile dist/.commit

dist/kvraft: $(BINARY_INPUTS)
	@$(call COMPILE,$(OWN_CODE))

dist/bytecode/kvraft: $(BINARY_INPUTS)
	@$(call COMPILE,$(BYTECODE))

# The binary for a kind of machine, such as dist/targets/linux-arm64/kvraft.
dist/targets/%/kvraft: $(BINARY_INPUTS)
	@$(call COMPILE,--target=bun-$* $(if $(filter $(AOT_TARGET),$*),$(OWN_CODE),$(BYTECODE)))

# Changes only when the commit or AOT does, so that the binary names the right commit and is not built for nothing.
dist/.commit: FORCE
	@mkdir -p dist
	@echo '$(COMMIT) $(AOT)' | cmp -s - $@ || echo '$(COMMIT) $(AOT)' > $@

dist/console: $(STAMP) $(wildcard web/*.* web/*/* src/protocols/json/kubernetes/* src/api/*.ts)
	ops/package/build.sh console

dist/notices: $(CODE) dist/console ops/package/notices.ts
	ops/package/build.sh notices

dist/.library: $(STAMP) $(SOURCES) tsconfig.json tsconfig.library.json $(patsubst %,ops/package/%.ts,bundles commonjs prune reached)
	ops/package/build.sh library
	@touch $@

dist/program/main.js: $(STAMP) $(SOURCES) ops/package/build.sh dist/.commit
	ops/package/build.sh program

dist/kvraft-client-$(VERSION).tgz: dist/.library ops/package/client.ts ops/package/client-readme.md
	@rm -rf dist/client
	$(BUN) ops/package/client.ts dist/library dist/client
	@cd dist/client && ../../$(BUN) pm pack --quiet --destination .. >/dev/null

client: dist/kvraft-client-$(VERSION).tgz ## Pack the client alone, as dist/kvraft-client-VERSION.tgz

build: dist/kvraft library client dist/program/main.js ## Build the one binary, dist/kvraft, and the contents of both npm packages. AOT=0: as bytecode

library: dist/.library ## Compile the library to JavaScript with declarations, which `npm pack` makes a package of

run: dist/kvraft ## Build, start a three-node cluster on this machine, and open a REPL on it
	@dist/kvraft dev --etcd

PREFIX ?= /usr/local
# The shell, sed or systemd would interpret these characters.
PREFIX_FLAWS = $(strip $(foreach char," ' ` \ $$ % & |,$(findstring $(char),$(PREFIX))))
.PHONY: install uninstall release image packages

# Builds only when there is no binary: `sudo make install` must not run npm as root. Never strip the binary: that
# removes the program and leaves only its runtime.
install: $(if $(wildcard dist/kvraft),,dist/kvraft) ## Install the built binary and the systemd unit: PREFIX=/usr/local, DESTDIR
	$(if $(PREFIX_FLAWS),$(error Cannot install kvraft: PREFIX has $(PREFIX_FLAWS) in it; choose another directory))
	@case "$(PREFIX)" in /*) ;; *) echo 'Cannot install kvraft: PREFIX must be an absolute path' >&2; exit 2 ;; esac
	umask 022; mkdir -p "$(DESTDIR)$(PREFIX)/bin" "$(DESTDIR)$(PREFIX)/lib/systemd/system"
	@# Copy and rename, so that a command that starts meanwhile finds a whole binary.
	install -m 755 dist/kvraft "$(DESTDIR)$(PREFIX)/bin/.kvraft.new"
	mv -f "$(DESTDIR)$(PREFIX)/bin/.kvraft.new" "$(DESTDIR)$(PREFIX)/bin/kvraft"
	umask 022; sed 's|/usr/local/bin/kvraft|"$(PREFIX)/bin/kvraft"|' ops/systemd/kvraft.service \
	  > "$(DESTDIR)$(PREFIX)/lib/systemd/system/kvraft.service"
	@echo "Installed $$(dist/kvraft version)"

uninstall: ## Remove what `make install` has installed; configuration and data stay
	rm -f "$(DESTDIR)$(PREFIX)/bin/kvraft" "$(DESTDIR)$(PREFIX)/lib/systemd/system/kvraft.service"

release: dist/program/main.js client ## Archives, image, packages, client, chart and SBOMs, reproducibly, in dist/release (needs Debian, Go): TARGETS=linux-x64,darwin-arm64, ROOTS=directory
	@ops/release/release.sh

LINUX_BINARIES := $(patsubst %,dist/targets/%/kvraft,$(subst $(COMMA), ,$(or $(TARGETS),linux-x64 linux-arm64)))

image: $(LINUX_BINARIES) ## The container image and kubeadm's variant, as OCI archives in dist/release (needs Debian): TARGETS=linux-x64
	@ops/release/image.sh dist/release $^

packages: dist/program/main.js $(LINUX_BINARIES) ## The deb and rpm packages, in dist/release (needs Go): TARGETS=linux-x64
	@ops/release/packages.sh dist/release $(LINUX_BINARIES)

# The path and the suffixes of a test say how it runs, and for which targets; see test/README.md.
TEST_FILES := $(sort $(shell find test -name '*.test.ts' 2>/dev/null))
# $(call WITH,suffixes,files) keeps the files that have one of the suffixes.
WITH = $(foreach file,$(2),$(if $(filter $(1),$(wordlist 2,9,$(subst ., ,$(notdir $(file))))),$(file)))
MACHINES := $(filter test/machines/%,$(TEST_FILES))
OUTSIDE := $(filter test/e2e/outside/%,$(TEST_FILES))
SEARCHES := $(filter test/faults/sim/% %.search.test.ts,$(TEST_FILES))
E2E := $(filter-out $(OUTSIDE) $(SEARCHES),$(filter test/e2e/% test/faults/chaos/% test/faults/programs/%,$(TEST_FILES)))
UNIT := $(filter-out $(MACHINES) $(OUTSIDE) $(SEARCHES) $(E2E),$(TEST_FILES))
SERIAL := $(call WITH,serial,$(E2E))
# What `make test` runs. The simulator changes classes of the product, so its worlds get a process of their own.
VIRTUAL_TIME := $(filter-out $(call WITH,real long model release,$(UNIT)),$(filter test/unit/% test/cluster/%,$(UNIT)))
FEW_WORLDS := test/faults/sim/few-worlds.test.ts
SMOKE := test/e2e/smoke.test.ts
# The files of `make test-rest` and `make test-landing`.
FILES_OF_rest := $(filter-out $(VIRTUAL_TIME) $(FEW_WORLDS) $(SMOKE),$(UNIT) $(E2E) $(SEARCHES))
FILES_OF_landing := $(filter-out $(call WITH,release,$(FILES_OF_rest)),$(FILES_OF_rest)) $(call WITH,landing,$(OUTSIDE))

# $(call RUN,files) runs each file in the way of its kind. It goes on after a failure, so that one run shows all failures.
PHASE = $(if $(2),test/timed $(1) env $(3) $(addprefix ./,$(2)) || status=1;)
RUN = status=0; $(if $(strip $(1)),,echo 'Cannot run the tests: no test file matches' >&2; status=1;) \
	$(call PHASE,unit,$(filter $(UNIT),$(1)),$(TEST) --timeout 120000 --parallel=2) \
	$(call PHASE,e2e,$(filter-out $(SERIAL),$(filter $(E2E),$(1))),$(TEST) --timeout 120000 --parallel=3) \
	$(call PHASE,serial,$(filter $(SERIAL),$(1)),$(TEST) --timeout 120000) \
	$(call PHASE,outside,$(filter $(OUTSIDE),$(1)),test/e2e/outside/run-files $(or $(LANES),2) env $(TEST) --timeout 600000) \
	$(call PHASE,searches,$(filter $(SEARCHES),$(1)),nice env $(TEST) --timeout 5400000 --parallel=2) \
	$(call PHASE,machines,$(filter $(MACHINES),$(1)),$(TEST) --timeout 1800000) \
	exit $$status
INSTALL_AHEAD = test/timed installations $(BUN) test/e2e/outside/install-ahead.ts

test: dist/notices ## The quick tests: check, the tests in virtual time, a few seeds of the simulator, and a smoke test of the binary
	@$(MAKE) --no-print-directory -j2 check dist/kvraft
	@$(TEST) --timeout 120000 --parallel=2 $(addprefix ./,$(VIRTUAL_TIME))
	$(TEST) --timeout 120000 ./$(FEW_WORLDS)
	$(TEST) --timeout 120000 ./$(SMOKE)

.PHONY: test-landing test-rest test-all searches landing-in-turn rest-in-turn landing-beside rest-beside landing-programs
test-landing: build dist/bytecode/kvraft ## What a change must pass after `make test`, with fixed seeds (needs Debian, Go, Python, micromamba)
	@LANDING=1 $(MAKE) --no-print-directory --keep-going -j3 landing-in-turn landing-beside landing-programs

test-rest: build dist/bytecode/kvraft ## What `make test` leaves out of unit, e2e and searches. SLOW=1 tries more seeds
	@$(MAKE) --no-print-directory --keep-going -j2 rest-in-turn rest-beside

test-all: test ## test, then test-rest
	@$(MAKE) --no-print-directory test-rest

landing-in-turn rest-in-turn: %-in-turn:
	@$(call RUN,$(filter-out $(SEARCHES),$(FILES_OF_$*)))

# The searches only compute, so they fill the time in which the other tests wait.
landing-beside rest-beside: %-beside:
	@output=$$(exec 2>&1; $(call RUN,$(filter $(SEARCHES),$(FILES_OF_$*)))); status=$$?; printf '%s\n' "$$output"; exit $$status

# A test repeats an installation that has failed here.
landing-programs:
	-@nice $(INSTALL_AHEAD)

# Each part is a job of .github/workflows/long.yml.
RELEASE_PARTS := unit e2e searches outside-1 outside-2 outside-3 slow-1 slow-2 slow-3 slow-4 machines kubelet seeds fuzz chaos mutations
# $(call SHARE,n,count,files) is every count-th file, from the n-th on.
SHARE = $(shell printf '%s\n' $(3) | awk 'NR % $(2) == $(1) % $(2)')
# With SLOW=1 these files have further tests or larger cases. The others only repeat more.
SLOW_FILES = $(shell grep -lwE 'SLOW|isThorough|olderReleases' $(filter-out $(MACHINES),$(TEST_FILES)))
KUBELET := test/machines/kubernetes.test.ts

.PHONY: test-release test-tools $(addprefix release-,$(RELEASE_PARTS))
test-release: ## Every test, with fresh seeds, fuzzing and chaos. It takes hours, so PART=e2e runs one part (needs root, and what test-outside and test-machines need)
	$(if $(filter-out $(RELEASE_PARTS),$(PART)),$(error Cannot run the part $(PART): the parts are $(RELEASE_PARTS)))
	@FRESH=1 $(MAKE) --no-print-directory --keep-going -j1 $(addprefix release-,$(or $(PART),$(RELEASE_PARTS)))

test-tools:
	@.ci/install-tools --check

release-unit: test-tools check dist/notices
	@$(call RUN,$(UNIT))

release-e2e: test-tools e2e

release-searches: searches

$(filter release-outside-%,$(addprefix release-,$(RELEASE_PARTS))): release-outside-%: build
	-@$(INSTALL_AHEAD)
	@$(call RUN,$(call SHARE,$*,3,$(OUTSIDE)))

$(filter release-slow-%,$(addprefix release-,$(RELEASE_PARTS))): release-slow-%: build dist/bytecode/kvraft
	-@$(INSTALL_AHEAD)
	@export SLOW=1; $(call RUN,$(call SHARE,$*,4,$(SLOW_FILES)))

MACHINE_PROGRAMS := dist/kvraft dist/program/main.js dist/targets/linux-arm64/kvraft
release-machines: $(MACHINE_PROGRAMS)
	@$(call RUN,$(filter-out $(KUBELET),$(MACHINES)))

release-kubelet: $(MACHINE_PROGRAMS)
	@$(call RUN,$(KUBELET))

release-seeds: dist/notices
	@$(MAKE) --no-print-directory sim RUNS=1000
	@$(MAKE) --no-print-directory sim-standby RUNS=200
	@$(MAKE) --no-print-directory sim-standby RUNS=200 SOURCE=etcd
	@export RUNS=60 FROM=$$(date +%s); $(call RUN,test/cluster/backup/invariants.release.search.test.ts)

release-fuzz: fuzz fuzz-http

release-mutations: mutations

release-chaos: chaos programs
	@$(MAKE) --no-print-directory chaos SECURE=1 REJOIN=1

.PHONY: references
references: build ## Write the pages of docs/reference from the code
	UPDATE=1 $(TEST) --timeout 120000 test/e2e/manual/references.test.ts

.PHONY: test-outside
test-outside: build ## kvraft with Kubernetes, etcd, Patroni, nginx, S3 and its earlier releases, installed in the cache directory (needs Debian, Go, Python, micromamba): ONLY=nginx, LANES=2
	@$(call RUN,$(filter test/e2e/outside/$(ONLY)%,$(OUTSIDE)))

.PHONY: test-machines
test-machines: $(MACHINE_PROGRAMS) ## systemd, packages, power cuts, memory limits, kubeadm, Helm and arm64, under QEMU (needs root, Debian on x64, Go, micromamba): ONLY=units
	@$(call RUN,$(filter test/machines/$(ONLY)%,$(MACHINES)))

unit: dist/notices ## Tests of the parts, in process
	@$(call RUN,$(UNIT))

searches: dist/notices ## The simulator with its canaries, and crashes at every step of the log and the store
	@$(call RUN,$(SEARCHES))

e2e: build dist/bytecode/kvraft ## Tests of the built binary and the package: kill -9, damage, the README's commands
	@$(call RUN,$(E2E))

sim-standby: $(STAMP) ## A standby in the simulator, of kvraft or with SOURCE=etcd. RUNS, FROM, SEED and TRACE as for sim
	@$(BUN) test/faults/sim/standby/main.ts

sim: $(STAMP) ## Random worlds in virtual time: RUNS=100, or SEED=n with TRACE=1, SHRINK=1
	@$(BUN) test/faults/sim/main.ts

.PHONY: traces
traces: $(STAMP) ## A hash of each seed's trace, to compare before and after a restructuring: RUNS=200
	@$(BUN) test/faults/sim/traces.ts

canaries: $(STAMP) ## How many seeds the simulator needs to find each deliberate fault; rewrites its table
	@$(BUN) test/faults/sim/canary-table.ts

mutations: dist/notices ## Whether the tests notice each broken rule of the Raft core: ONLY=pre-vote. Or Stryker's mutants of a file: ONLY=src/api/conditions.ts, TESTS=files
	@$(BUN) $(if $(filter src/%,$(ONLY)),test/mutations/main.ts,test/unit/raft/mutations.ts) '$(ONLY)'

fuzz: dist/console ## Random bytes into everything that reads bytes: SECONDS=60 for each target, TARGET=name for one
	@$(BUN) test/faults/fuzz/main.ts $(TARGET) --seconds $(or $(SECONDS),60)

.PHONY: fuzz-http
SCHEMATHESIS ?= $(CURDIR)/node_modules/.schemathesis/bin/schemathesis

$(SCHEMATHESIS): | $(STAMP)
	python3 -m venv node_modules/.schemathesis
	node_modules/.schemathesis/bin/pip install --quiet schemathesis==4.32.5

fuzz-http: dist/kvraft $(SCHEMATHESIS) ## Requests made from the OpenAPI document, by Schemathesis (needs Python): MINUTES=10, SEED=n
	@$(BUN) test/unit/protocols/http/fuzz-main.ts $(SCHEMATHESIS)

chaos: dist/kvraft ## The built binary through kill -9, partitions, silence, full and hanging disks, strangers: MINUTES=10, SEED=n, NODES=3, HISTORY=file, SECURE=1, REJOIN=1
	@test/faults/chaos/in-own-network $(BUN) test/faults/chaos/main.ts

programs: dist/kvraft ## Random programs on the client library, and a cluster that is killed, replaced and made anew: MINUTES=10, SEED=n
	@$(BUN) test/faults/programs/main.ts

check: $(STAMP) ## Types, lint, format, unused exports, and whether the edits of canaries and mutations still match the source
	$(BUN) check
	$(BUN) check -p web
	$(BIOME) check --error-on-warnings
	$(BUN) node_modules/knip/bin/knip-bun.js
	$(BUN) test/faults/check-edits.ts

format: $(STAMP) ## Rewrite the sources in the house format
	$(BIOME) check --write

.PHONY: bench bench-list bench-most bench-peers profile
# Some shells export a NAME of their own.
BENCH := bench-$(if $(filter command line,$(origin NAME)),$(NAME),most)
bench: $(BENCH) ## One benchmark: NAME=store. NAME=list names them all. Without NAME, most of them run

bench-list: $(STAMP)
	@$(BUN) test/bench/main.ts list

$(filter-out bench-list bench-most bench-peers,$(sort $(BENCH) bench-profile $(filter bench-%,$(MAKECMDGOALS)))): bench-%: dist/kvraft
	@$(BUN) test/bench/main.ts $*

# Of the peers, only those run that are built already.
bench-most: dist/kvraft
	set -e; for name in simulation linearizability store peers data watch locks operations leases; do $(BUN) test/bench/main.ts $$name; done

# It loads code into the servers, which only bytecode allows.
bench-cold: dist/bytecode/kvraft
bench-cold: export KVRAFT_BINARY = dist/bytecode/kvraft

# Its clients run on Node.js.
bench-everyday: dist/.library

# The other stores are built into this directory, outside of the project.
export PEERS ?= ../kvraft-peers
bench-peers: dist/kvraft
	@test/bench/peers/build "$(PEERS)"
	@$(BUN) test/bench/peers/main.ts

profile: bench-profile

clean: ## Remove what was built and installed
	rm -rf dist node_modules THIRD-PARTY-NOTICES
