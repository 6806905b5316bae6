// Runs the proxy's traffic tests again on ordinary streams, as with `--proxy-direct-io off`.
import t from "tap";

process.env["SKEIN_PROXY_DIRECT_IO"] = "off";
// Holds the queue, so that the run cannot end between two imports.
const loaded = Promise.withResolvers<void>();
t.before(() => loaded.promise);
await import("../http1/http.test.ts");
await import("../http1/slow-clients.test.ts");
await import("../http2/http2.test.ts");
await import("../listeners/https.test.ts");
await import("../listeners/tcp.test.ts");
await import("../mesh/link-transport.test.ts");
loaded.resolve();
