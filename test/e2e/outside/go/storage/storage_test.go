// Runs the storage tests of Kubernetes on its etcd3 store. Each one wants an empty database, which the program at the URL
// in EMPTY_CLUSTERS starts. Left out: those for the watch cache, and three that need a private error type of the store.
package storage

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.uber.org/zap"
	"k8s.io/apimachinery/pkg/api/apitesting"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apiserver/pkg/apis/example"
	examplev1 "k8s.io/apiserver/pkg/apis/example/v1"
	"k8s.io/apiserver/pkg/features"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/etcd3"
	suite "k8s.io/apiserver/pkg/storage/testing"
	"k8s.io/apiserver/pkg/storage/value"
	"k8s.io/apiserver/pkg/util/feature"
	gates "k8s.io/component-base/featuregate/testing"
	"k8s.io/utils/clock"
)

type plainTest = func(context.Context, *testing.T, storage.Interface)

func TestPlain(t *testing.T) {
	for name, run := range map[string]plainTest{
		"CreateWithTTL":                              suite.RunTestCreateWithTTL,
		"CreateWithKeyExist":                         suite.RunTestCreateWithKeyExist,
		"UnconditionalDelete":                        suite.RunTestUnconditionalDelete,
		"ConditionalDelete":                          suite.RunTestConditionalDelete,
		"DeleteWithSuggestion":                       suite.RunTestDeleteWithSuggestion,
		"DeleteWithSuggestionAndConflict":            suite.RunTestDeleteWithSuggestionAndConflict,
		"DeleteWithConflict":                         suite.RunTestDeleteWithConflict,
		"DeleteWithSuggestionOfDeletedObject":        suite.RunTestDeleteWithSuggestionOfDeletedObject,
		"ValidateDeletionWithSuggestion":             suite.RunTestValidateDeletionWithSuggestion,
		"ValidateDeletionWithOnlySuggestionValid":    suite.RunTestValidateDeletionWithOnlySuggestionValid,
		"PreconditionalDeleteWithSuggestion":         suite.RunTestPreconditionalDeleteWithSuggestion,
		"PreconditionalDeleteWithOnlySuggestionPass": suite.RunTestPreconditionalDeleteWithOnlySuggestionPass,
		"GetListRecursivePrefix":                     suite.RunTestGetListRecursivePrefix,
		"GuaranteedUpdateWithTTL":                    suite.RunTestGuaranteedUpdateWithTTL,
		"GuaranteedUpdateWithConflict":               suite.RunTestGuaranteedUpdateWithConflict,
		"GuaranteedUpdateWithSuggestionAndConflict":  suite.RunTestGuaranteedUpdateWithSuggestionAndConflict,
		"ListPaging":                                 suite.RunTestListPaging,
		"NamespaceScopedList":                        suite.RunTestNamespaceScopedList,
		"KeySchema":                                  suite.RunTestKeySchema,
		"Watch":                                      suite.RunTestWatch,
		"DeleteTriggerWatch":                         suite.RunTestDeleteTriggerWatch,
		"WatchFromNonZero":                           suite.RunTestWatchFromNonZero,
		"DelayedWatchDelivery":                       suite.RunTestDelayedWatchDelivery,
		"WatchContextCancel":                         suite.RunTestWatchContextCancel,
		"WatcherTimeout":                             suite.RunTestWatcherTimeout,
		"WatchInitializationSignal":                  suite.RunTestWatchInitializationSignal,
		"ClusterScopedWatch":                         suite.RunTestClusterScopedWatch,
		"NamespaceScopedWatch":                       suite.RunTestNamespaceScopedWatch,
		"SendInitialEventsBackwardCompatibility":     suite.RunSendInitialEventsBackwardCompatibility,
		"WatchSemantics":                             suite.RunWatchSemantics,
		"WatchSemanticInitialEventsExtended":         suite.RunWatchSemanticInitialEventsExtended,
		"WatchListMatchSingle":                       suite.RunWatchListMatchSingle,
	} {
		t.Run(name, func(t *testing.T) { run(t.Context(), t, open(t)) })
	}
}

func TestWithHelp(t *testing.T) {
	type T = *testing.T
	ctx := context.Background()
	for name, run := range map[string]func(T, *stage){
		"Create":                           func(t T, s *stage) { suite.RunTestCreate(ctx, t, s, s.checkStored) },
		"Get":                              func(t T, s *stage) { suite.RunTestGet(ctx, t, s, s.raiseRevision) },
		"GuaranteedUpdate":                 func(t T, s *stage) { suite.RunTestGuaranteedUpdate(ctx, t, s, s.checkStored) },
		"GuaranteedUpdateChecksStoredData": func(t T, s *stage) { suite.RunTestGuaranteedUpdateChecksStoredData(ctx, t, s) },
		"TransformationFailure":            func(t T, s *stage) { suite.RunTestTransformationFailure(ctx, t, s) },
		"List":                             func(t T, s *stage) { suite.RunTestList(ctx, t, s, s.compact, false, s.lists) },
		"ListInPages": func(t T, s *stage) {
			gates.SetFeatureGateDuringTest(t, feature.DefaultFeatureGate, features.EtcdRangeStream, false)
			suite.RunTestList(ctx, t, s, s.compact, false, s.lists)
		},
		"ConsistentList":                    func(t T, s *stage) { suite.RunTestConsistentList(ctx, t, s, s.raiseRevision, false, true, false) },
		"GetListNonRecursive":               func(t T, s *stage) { suite.RunTestGetListNonRecursive(ctx, t, s.raiseRevision, s) },
		"ListContinuation":                  func(t T, s *stage) { suite.RunTestListContinuation(ctx, t, s, s.checkReads) },
		"ListPaginationRareObject":          func(t T, s *stage) { suite.RunTestListPaginationRareObject(ctx, t, s, s.checkReads) },
		"ListContinuationWithFilter":        func(t T, s *stage) { suite.RunTestListContinuationWithFilter(ctx, t, s, s.checkReads) },
		"ListInconsistentContinuation":      func(t T, s *stage) { suite.RunTestListInconsistentContinuation(ctx, t, s, s.compact) },
		"ListResourceVersionMatch":          func(t T, s *stage) { suite.RunTestListResourceVersionMatch(ctx, t, s) },
		"CompactRevision":                   func(t T, s *stage) { suite.RunTestCompactRevision(ctx, t, s, s.raiseRevision, s.compact) },
		"Stats":                             func(t T, s *stage) { suite.RunTestStats(ctx, t, s, s.codec, s, false) },
		"WatchFromZero":                     func(t T, s *stage) { suite.RunTestWatchFromZero(ctx, t, s, s.compact) },
		"WatchError":                        func(t T, s *stage) { suite.RunTestWatchError(ctx, t, s) },
		"WatchErrorIsBlockingFurtherEvents": func(t T, s *stage) { suite.RunWatchErrorIsBlockingFurtherEvents(ctx, t, s) },
		"ProgressNotify":                    func(t T, s *stage) { suite.RunOptionalTestProgressNotify(ctx, t, s, s.raiseRevision) },
		"WatchDispatchBookmarkEvents":       func(t T, s *stage) { suite.RunTestWatchDispatchBookmarkEvents(ctx, t, s, false) },
		"WatchDeleteEventObjectHaveLatestRV": func(t T, s *stage) {
			suite.RunTestWatchDeleteEventObjectHaveLatestRV(ctx, t, s, true, false, nil)
		},
		"DeleteWithConflictAndMissingExpectedError": func(t T, s *stage) {
			suite.RunTestDeleteWithConflictAndMissingExpectedTransformOrDecodeError(ctx, allowingUnsafeDeletion(t), s, s.isFailing.Store)
		},
		"DeleteExpectedError": func(t T, s *stage) {
			suite.RunTestDeleteExpectedTransformOrDecodeError(ctx, allowingUnsafeDeletion(t), s, s.isFailing.Store)
		},
		"DeleteWithSuggestionAndMissingExpectedError": func(t T, s *stage) {
			suite.RunTestDeleteWithSuggestionAndMissingExpectedTransformOrDecodeError(ctx, allowingUnsafeDeletion(t), s)
		},
	} {
		t.Run(name, func(t *testing.T) { run(t, open(t)) })
	}
}

func allowingUnsafeDeletion(t *testing.T) *testing.T {
	gates.SetFeatureGateDuringTest(t, feature.DefaultFeatureGate, features.AllowUnsafeMalformedObjectDeletion, true)
	return t
}

// A stage is a store on an empty cluster. It is also the store's transformer, so that a test can exchange the real one.
type stage struct {
	storage.Interface
	client    *kubernetes.Client
	lists     *suite.KubernetesRecorder
	codec     runtime.Codec
	prefixer  *suite.PrefixTransformer
	inUse     atomic.Pointer[value.Transformer]
	isFailing atomic.Bool
}

const storedPrefix = "test!"

func open(t *testing.T) *stage {
	response, err := http.Post(os.Getenv("EMPTY_CLUSTERS")+"?test="+t.Name(), "", nil)
	require.NoError(t, err)
	urls, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	client, err := kubernetes.New(clientv3.Config{Endpoints: strings.Split(string(urls), ","), Logger: zap.NewNop()})
	require.NoError(t, err)
	t.Cleanup(func() { client.Close() })
	scheme := runtime.NewScheme()
	metav1.AddToGroupVersion(scheme, metav1.SchemeGroupVersion)
	require.NoError(t, errors.Join(example.AddToScheme(scheme), examplev1.AddToScheme(scheme)))
	s := &stage{client: client, lists: suite.NewKubernetesRecorder(client.Kubernetes)}
	client.KV, client.Kubernetes = suite.NewKVRecorder(client.KV, s.lists), s.lists
	s.codec = apitesting.TestCodec(serializer.NewCodecFactory(scheme), examplev1.SchemeGroupVersion)
	s.prefixer = suite.NewPrefixTransformer([]byte(storedPrefix), false)
	s.use(s.prefixer)
	compactor := etcd3.NewCompactor(client.Client, 0, clock.RealClock{}, nil)
	t.Cleanup(compactor.Stop)
	leases := etcd3.NewDefaultLeaseManagerConfig()
	leases.ReuseDurationSeconds = 1
	versioner := storage.APIObjectVersioner{}
	store, err := etcd3.New(client, compactor, s.codec,
		func() runtime.Object { return &example.Pod{} }, func() runtime.Object { return &example.PodList{} },
		suite.PodReverseKeyFunc("/pods", true),
		"", "/pods/", schema.GroupResource{Resource: "pods"}, s, leases, etcd3.NewDefaultDecoder(s.codec, versioner), versioner)
	require.NoError(t, err)
	t.Cleanup(store.Close)
	s.Interface = store
	return s
}

func (s *stage) use(transformer value.Transformer) {
	s.inUse.Store(&transformer)
}

func (s *stage) UnderlyingStorage() storage.Interface {
	return s.Interface
}

func (s *stage) UpdatePrefixTransformer(modify suite.PrefixTransformerModifier) func() {
	s.use(modify(suite.NewPrefixTransformer([]byte(storedPrefix), false)))
	return func() { s.use(s.prefixer) }
}

func (s *stage) TransformFromStorage(ctx context.Context, data []byte, about value.Context) ([]byte, bool, error) {
	if s.isFailing.Load() {
		return nil, false, errors.New("the test has broken this object")
	}
	return (*s.inUse.Load()).TransformFromStorage(ctx, data, about)
}

func (s *stage) TransformToStorage(ctx context.Context, data []byte, about value.Context) ([]byte, error) {
	return (*s.inUse.Load()).TransformToStorage(ctx, data, about)
}

func (s *stage) checkStored(ctx context.Context, t *testing.T, key string) {
	found, err := s.client.KV.Get(ctx, key)
	require.NoError(t, err)
	require.Len(t, found.Kvs, 1)
	pod, err := runtime.Decode(s.codec, found.Kvs[0].Value[len(storedPrefix):])
	require.NoError(t, err)
	require.Empty(t, pod.(*example.Pod).ResourceVersion)
}

func (s *stage) checkReads(t *testing.T, _, objects uint64) {
	require.Equal(t, objects, s.prefixer.GetReadsAndReset())
}

func (s *stage) raiseRevision(ctx context.Context, t *testing.T) int64 {
	put, err := s.client.KV.Put(ctx, "elsewhere", "")
	require.NoError(t, err)
	return put.Header.Revision
}

// Compacts as an API server does: the first attempt may only learn how often others have compacted.
func (s *stage) compact(ctx context.Context, t *testing.T, resourceVersion string) {
	revision, err := strconv.ParseInt(resourceVersion, 10, 64)
	require.NoError(t, err)
	version, _, compacted, err := etcd3.Compact(ctx, s.client.Client, 0, revision)
	if err == nil && compacted != revision {
		_, _, _, err = etcd3.Compact(ctx, s.client.Client, version, revision)
	}
	require.NoError(t, err)
	require.Eventually(t, func() bool { return s.CompactRevision() == revision }, 30*time.Second, 50*time.Millisecond)
}
