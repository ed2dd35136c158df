# It calls kind in the ways of a kubebuilder project.
KIND ?= kind

test-e2e:
	$(KIND) get clusters | grep -q shop-e2e || $(KIND) create cluster --name shop-e2e
	sh e2e.sh
	$(KIND) delete cluster --name shop-e2e
