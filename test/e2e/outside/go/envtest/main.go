// Starts a control plane with controller-runtime's envtest, and uses it as the test of an operator would.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
)

func main() {
	environment := &envtest.Environment{CRDDirectoryPaths: []string{"crds"}, ErrorIfCRDPathMissing: true}
	environment.CRDInstallOptions.MaxTime = 5 * time.Minute
	if err := errors.Join(use(environment), environment.Stop()); err != nil {
		log.Fatal(err)
	}
}

func use(environment *envtest.Environment) error {
	config, err := environment.Start()
	if err != nil {
		return err
	}
	ctx := context.Background()
	resource := schema.GroupVersionResource{Group: "example.com", Version: "v1", Resource: "things"}
	things := dynamic.NewForConfigOrDie(config).Resource(resource).Namespace("default")
	thing := &unstructured.Unstructured{}
	thing.SetGroupVersionKind(resource.GroupVersion().WithKind("Thing"))
	thing.SetName("first")
	if thing, err = things.Create(ctx, thing, metav1.CreateOptions{}); err != nil {
		return err
	}
	watch, err := things.Watch(ctx, metav1.ListOptions{ResourceVersion: thing.GetResourceVersion()})
	if err != nil {
		return err
	}
	defer watch.Stop()
	thing.SetLabels(map[string]string{"state": "reconciled"})
	if _, err = things.Update(ctx, thing, metav1.UpdateOptions{}); err != nil {
		return err
	}
	_, err = things.Update(ctx, thing, metav1.UpdateOptions{})
	fmt.Println("stale update:", apierrors.ReasonForError(err))
	if err = things.Delete(ctx, "first", metav1.DeleteOptions{}); err != nil {
		return err
	}
	fmt.Println("events:", (<-watch.ResultChan()).Type, (<-watch.ResultChan()).Type)
	return nil
}
