// Package gateways tests the manual's recipes for S3 and SMB with the real gateways and clients. It has nothing but
// tests, which 'make test-gateways' runs.
package gateways
