// Package flood tests that one submitter cannot exhaust a master, whichever gRPC method, HTTP route or Spark
// message he uses. It has only tests.
//
// Each method, route and message has an entry in grpc_test.go, http_test.go or spark_test.go, and
// TestFlood_EveryEndpointHasEntry fails if one is missing. An entry gives a small request that a master
// accepts. The tests find the fields of that request by reflection, so a new field needs no entry. They
// enlarge each field until the master refuses the request, repeat the large requests until a quota refuses
// them, and check the bounds at the top of flood_test.go.
//
// To save time, an entry may skip fields that another entry covers. HEARTH_TEST_FULL=1 tries those too.
//
// To see the sizes that one entry reaches:
//
//	go test -v -run 'TestSimFlood_Changes/Cluster.SetTargets' ./test/flood
package flood
