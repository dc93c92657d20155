// Package browser uses the web page in Chromium, through quiesce ui and at a node, on three nodes with MySQL and Redis. make page
// runs it. It writes screenshots of every screen into .data/page, and its last line is JSON.
//
// It is a module of its own, so that chromedp is no dependency of the product.
package browser
