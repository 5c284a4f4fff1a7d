// Package page tests the web page of a cluster in a real browser, with made-up
// answers of a master. Its tests need Chromium and fail without it. With
// VARVE_PICTURES=DIR they also leave pictures of every view there. test/suites/system
// calls Browser for the page of a real cluster.
package page
