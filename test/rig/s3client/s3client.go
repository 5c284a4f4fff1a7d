// Package s3client is a minimal S3 client for test/suites/gateways and perf/s3. Unlike an SDK it retries no request,
// and costs next to no processor time. Any goroutine may use a Client.
package s3client

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/xml"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"
)

// Client sends requests to one S3 gateway as one user. Paths have the form /BUCKET/KEY?QUERY; they must need no
// escaping, and the query must be sorted.
type Client struct {
	URL, User, Secret string
	HTTP              *http.Client
}

// Error is an error response of an S3 gateway.
type Error struct{ Code, Message string }

func (e Error) Error() string { return e.Code + ": " + e.Message }

// Do sends a request, and copies the body of the answer to a writer.
func (c Client) Do(method, path string, header http.Header, body []byte, to io.Writer) (http.Header, error) {
	req, err := http.NewRequest(method, c.URL+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	maps.Copy(req.Header, header)
	return c.Send(req, to)
}

// Send signs and sends req, and copies the body of the answer to a writer.
func (c Client) Send(req *http.Request, to io.Writer) (http.Header, error) {
	c.Sign(req)
	answer, err := c.HTTP.Do(req)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	if answer.StatusCode >= http.StatusMultipleChoices {
		refusal := Error{Code: answer.Status}
		_ = xml.NewDecoder(answer.Body).Decode(&refusal) // the answer to HEAD has no body
		return nil, fmt.Errorf("%s %s: %w", req.Method, req.URL.Path, refusal)
	}
	_, err = io.Copy(to, answer.Body)
	return answer.Header, err
}

// Sign adds an AWS Signature Version 4 to req. By default the body is not signed, as is usual under TLS.
func (c Client) Sign(req *http.Request) {
	const algorithm = "AWS4-HMAC-SHA256"
	body := cmp.Or(req.Header.Get("X-Amz-Content-Sha256"), "UNSIGNED-PAYLOAD")
	now := time.Now().UTC().Format("20060102T150405Z")
	req.Header.Set("X-Amz-Date", now)
	req.Header.Set("X-Amz-Content-Sha256", body)
	names, lines := "host", "host:"+req.URL.Host+"\n"
	for _, name := range slices.Sorted(maps.Keys(req.Header)) {
		if name = strings.ToLower(name); strings.HasPrefix(name, "x-amz-") {
			names, lines = names+";"+name, lines+name+":"+req.Header.Get(name)+"\n"
		}
	}
	sum := sha256.Sum256([]byte(strings.Join([]string{req.Method, req.URL.Path, req.URL.RawQuery, lines, names, body}, "\n")))
	scope, key := now[:8]+"/us-east-1/s3/aws4_request", []byte("AWS4"+c.Secret)
	for _, text := range append(strings.Split(scope, "/"), fmt.Sprintf("%s\n%s\n%s\n%x", algorithm, now, scope, sum)) {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(text))
		key = mac.Sum(nil)
	}
	req.Header.Set("Authorization", fmt.Sprintf("%s Credential=%s/%s, SignedHeaders=%s, Signature=%x", algorithm, c.User, scope, names, key))
}

// Put stores an object, or makes a bucket.
func (c Client) Put(path string, header http.Header, body []byte) error {
	_, err := c.Do(http.MethodPut, path, header, body, io.Discard)
	return err
}

// Get reads an object.
func (c Client) Get(path string) (http.Header, []byte, error) {
	var body bytes.Buffer
	header, err := c.Do(http.MethodGet, path, nil, nil, &body)
	return header, body.Bytes(), err
}

// Upload is a multipart upload. Its parts can be put at the same time, and through different clients.
type Upload struct {
	path, id string
	etags    []string
}

// Begin starts a multipart upload with the given number of parts.
func (c Client) Begin(path string, parts int) (*Upload, error) {
	var body bytes.Buffer
	if _, err := c.Do(http.MethodPost, path+"?uploads=", nil, nil, &body); err != nil {
		return nil, err
	}
	var answer struct {
		ID string `xml:"UploadId"`
	}
	err := xml.Unmarshal(body.Bytes(), &answer)
	return &Upload{path, answer.ID, make([]string, parts)}, err
}

// PutPart uploads part i, counted from 0.
func (c Client) PutPart(u *Upload, i int, body []byte) error {
	header, err := c.Do(http.MethodPut, fmt.Sprintf("%s?partNumber=%d&uploadId=%s", u.path, i+1, u.id), nil, body, io.Discard)
	u.etags[i] = header.Get("ETag")
	return err
}

// Complete finishes a multipart upload, which joins its parts into one object.
func (c Client) Complete(u *Upload) error {
	list := []byte("<CompleteMultipartUpload>")
	for i, etag := range u.etags {
		list = fmt.Appendf(list, "<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>", i+1, etag)
	}
	_, err := c.Do(http.MethodPost, u.path+"?uploadId="+u.id, nil, append(list, "</CompleteMultipartUpload>"...), io.Discard)
	return err
}
