# The parts of `make test-release` and the benchmarks of `make bench`, with what each needs. The Makefile includes this file.

PARTS := $(addprefix release-,$(RELEASE_PARTS))
.PHONY: test-tools $(PARTS) bench-list bench-most bench-peers profile

test-tools:
	@.ci/install-tools --check $(PART)

# The searches draw fresh seeds, so they can fail on an old fault. Each other part is a subject of test/parts.ts.
SEARCHES := $(addprefix release-,seeds worlds fuzz chaos mutations)
$(SEARCHES): export FRESH = 1
release-machines release-kubelet: $(MACHINE_PROGRAMS)
$(filter-out $(SEARCHES),$(PARTS)): build dist/bytecode/kvraft
	@$(RUN) $(@:release-%=part-%)
release-seeds: build dist/bytecode/kvraft
	@$(RUN) more-seeds
release-fuzz: fuzz fuzz-http
release-mutations: mutations
release-worlds: dist/notices
	@$(MAKE) $(AGAIN) sim RUNS=1000
	@$(MAKE) $(AGAIN) sim-standby RUNS=200
	@$(MAKE) $(AGAIN) sim-standby RUNS=200 SOURCE=etcd
	@RUNS=60 FROM=$$(date +%s) $(RUN) test/cluster/backup/invariants.release.search.test.ts
release-chaos: chaos chaos-python programs
	@$(MAKE) $(AGAIN) chaos SECURE=1 REJOIN=1
	@$(MAKE) $(AGAIN) chaos SECURE=key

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

# Their clients run on Node.js.
bench-everyday bench-transact: dist/.library

bench-python-calls: $(PYTHON_TOOLS)/.installed
bench-python: $(PYTHON_TOOLS)/.bench-installed
$(PYTHON_TOOLS)/.bench-installed: $(PYTHON_TOOLS)/.installed
	$(PYTHON_TOOLS)/pip install --quiet --disable-pip-version-check --group python/pyproject.toml:bench
	@touch $@

# The other stores are built into this directory, outside of the project.
export PEERS ?= ../kvraft-peers
bench-peers: dist/kvraft
	@test/bench/peers/build "$(PEERS)"
	@$(BUN) test/bench/peers/main.ts

profile: bench-profile
