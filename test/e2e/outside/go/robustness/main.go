// Runs etcd's own robustness traffic against an empty cluster until stdin ends, and then etcd's own validators.
// It prints "running" when the caller may begin with its faults.
package main

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
	"golang.org/x/time/rate"
)

var kinds = map[string]traffic.Traffic{"etcd": traffic.EtcdPutDeleteLease, "kubernetes": traffic.Kubernetes}

func main() {
	endpoints := flag.String("endpoints", "", "")
	name := flag.String("traffic", "etcd", "etcd or kubernetes")
	old := flag.String("old", "", "endpoints of the etcd that the cluster follows, until a line on stdin announces the promotion")
	seed := flag.Int64("seed", 1, "of the sizes of values")
	flag.Parse()
	fmt.Println("seed", *seed)
	// Writes should outlast an election, so that few outcomes are unknown.
	traffic.RequestTimeout = 2 * time.Second
	kind := kinds[*name]
	reports := run(strings.Split(*endpoints, ","), *old, kind, *seed)
	config := validate.Config{ExpectRevisionUnique: kind.ExpectUniqueRevision()}
	logger := zap.NewNop()
	linearization := validate.ValidateAndReturnVisualize(logger, config, settled(reports), nil, 5*time.Minute)
	check("assumptions", linearization.Assumptions)
	check("linearization", linearization.Linearization.Result)
	history := historyOf(reports)
	rest := validate.ValidateAndReturnVisualize(logger, config, onlyWatches(reports), history, time.Minute)
	check("watches", rest.Watch)
	checkOldReads(reports, model.NewReplay(history))
	operations, failed, events := 0, 0, 0
	for _, each := range reports {
		operations += len(each.KeyValue)
		for _, operation := range each.KeyValue {
			if operation.Output.(model.MaybeEtcdResponse).Error != "" {
				failed++
			}
		}
		events += each.WatchEventCount()
	}
	fmt.Printf("valid: %d operations, %d of them failed, %d revisions, %d events\n", operations, failed, len(history), events)
}

func run(endpoints []string, old string, kind traffic.Traffic, seed int64) []report.ClientReport {
	ctx, logger := context.Background(), zap.NewNop()
	ids, began := identity.NewIDProvider(), time.Now()
	clients, watchers := client.NewSet(ids, began), client.NewSet(ids, began)
	must(traffic.CheckEmptyDatabaseAtStart(ctx, logger, endpoints, clients))
	lastRevision, watched := make(chan int64, 1), make(chan error, 1)
	go func() {
		watched <- client.CollectClusterWatchEvents(ctx, client.CollectClusterWatchEventsParam{
			Lg: logger, Endpoints: endpoints, MaxRevisionChan: lastRevision, ClientSet: watchers,
		})
	}()
	var running sync.WaitGroup
	finish := make(chan struct{})
	profile, watch := traffic.KeyValueMedium, traffic.WatchDefault
	limiter := rate.NewLimiter(rate.Limit(profile.MaximalQPS), profile.BurstableQPS)
	keys, storage := traffic.NewKeyStore(10, "key"), traffic.NewKubernetesStorage()
	loop := traffic.RunTrafficLoopParam{
		QPSLimiter: limiter, IDs: ids, LeaseIDStorage: identity.NewLeaseIDStorage(), KeyStore: keys, Storage: storage, Finish: finish,
		NonUniqueRequestConcurrencyLimiter: traffic.NewConcurrencyLimiter(profile.MaxNonUniqueRequestConcurrency),
	}
	must(traffic.SimulateKeyValueTraffic(ctx, &running, &profile, endpoints, clients, kind, loop))
	oldClients := client.NewSet(ids, began)
	if old != "" {
		// With one limiter, the faster side would take nearly all turns.
		loop.QPSLimiter = rate.NewLimiter(rate.Limit(profile.MaximalQPS/4), 10)
		few := profile
		few.MemberClientCount, few.ClusterClientCount = 3, 0
		must(traffic.SimulateKeyValueTraffic(ctx, &running, &few, strings.Split(old, ","), oldClients, kind, loop))
	}
	must(traffic.SimulateWatchTraffic(ctx, &running, &watch, endpoints, clients, kind, traffic.RunWatchLoopParam{
		Config: watch, QPSLimiter: limiter, KeyStore: keys, Storage: storage, Finish: finish, Logger: logger,
	}))
	must(traffic.SimulateCompactionTraffic(ctx, &running, &traffic.Compaction{Period: time.Second}, endpoints, clients, kind,
		traffic.RunCompactLoopParam{Period: time.Second, Finish: finish}))
	writer, err := clients.NewClient(endpoints)
	must(err)
	running.Go(func() { writeAllSizes(writer, seed, finish) })
	var reading sync.WaitGroup
	for _, endpoint := range endpoints {
		reading.Go(func() { readBesideStalledWatch(endpoint, finish) })
	}
	fmt.Println("running")
	input := bufio.NewReader(os.Stdin)
	input.ReadString('\n')
	promotion := time.Since(began)
	fmt.Println("noted")
	io.Copy(io.Discard, input)
	close(finish)
	running.Wait()
	last, err := clients.NewClient(endpoints)
	must(err)
	_, err = last.Put(ctx, lastKey, "true")
	must(err)
	defer time.AfterFunc(time.Minute, func() { must(fmt.Errorf("a watch has not reached the last revision")) }).Stop()
	reading.Wait()
	reports := clients.Reports()
	lastRevision <- report.OperationsMaxRevision(reports)
	must(<-watched)
	return slices.Concat(reports, watchers.Reports(), untilFenced(oldClients.Reports(), promotion))
}

// The checks of watches and old reads want etcd's log. The watches of all keys, one on each member, stand in for it:
// each revision becomes one transaction. The validators then hold every watch against that, these three too.
func historyOf(reports []report.ClientReport) []model.EtcdRequest {
	revisions := map[int64][]model.EtcdOperation{}
	for _, each := range reports {
		for _, watch := range each.Watch {
			for _, response := range watch.Responses {
				found := map[int64][]model.EtcdOperation{}
				for _, event := range response.Events {
					operation := model.EtcdOperation{Type: event.Type, Delete: model.DeleteOptions{Key: event.Key}}
					if event.Type == model.PutOperation {
						operation = model.EtcdOperation{Type: event.Type, Put: model.PutOptions{Key: event.Key, Value: event.Value}}
					}
					found[event.Revision] = append(found[event.Revision], operation)
				}
				for revision, operations := range found {
					if watch.Request.Key == "" && revisions[revision] == nil {
						revisions[revision] = operations
					}
				}
			}
		}
	}
	var history []model.EtcdRequest
	for revision := int64(2); len(history) < len(revisions); revision++ {
		if revisions[revision] == nil {
			must(fmt.Errorf("no watch of all keys has got revision %d", revision))
		}
		history = append(history, model.EtcdRequest{Type: model.Txn, Txn: &model.TxnRequest{OperationsOnSuccess: revisions[revision]}})
	}
	return history
}

// Keeps the watches, and the first read, which shows that the database was empty.
func onlyWatches(reports []report.ClientReport) (kept []report.ClientReport) {
	for _, each := range reports {
		all := each.KeyValue
		each.KeyValue = nil
		for _, operation := range all {
			request, response := operation.Input.(model.EtcdRequest), operation.Output.(model.MaybeEtcdResponse)
			if request.Type == model.Range && response.Revision == 1 && request.Range.Revision == 0 {
				each.KeyValue = append(each.KeyValue, operation)
			}
		}
		kept = append(kept, each)
	}
	return kept
}

// etcd's validator of these runs only after a linearization with its log, so this asks its model directly.
func checkOldReads(reports []report.ClientReport, replay *model.EtcdReplay) {
	for _, each := range reports {
		for _, operation := range each.KeyValue {
			request, response := operation.Input.(model.EtcdRequest), operation.Output.(model.MaybeEtcdResponse)
			if request.Type != model.Range || request.Range.Revision == 0 || response.Range == nil {
				continue
			}
			state, err := replay.StateForRevision(request.Range.Revision)
			must(err)
			if _, wanted := state.Step(request); !reflect.DeepEqual(wanted.Range, response.Range) {
				must(fmt.Errorf("the read %+v has got %+v; wanted %+v", request.Range, response.Range, wanted.Range))
			}
		}
	}
}

func check(name string, result validate.Result) {
	if result.Status != validate.Success {
		must(fmt.Errorf("%s: %s %s", name, result.Status, result.Message))
	}
}

func must(err error) {
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}
