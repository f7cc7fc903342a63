// Package simtest tests the master's components in simulated clusters. It has only tests, and each file is
// named after the component that it covers.
//
// The tests are not beside their components, because Go would then compile masterd and test/testcluster again for
// each component. The simulations of masterd/membership stay in that package, because they raise
// fsm.MaxFeatureLevel for their whole process.
package simtest
