// Paths, headers and size limits of the HTTP API that are not part of a route contract.

import { currentRelease } from "../../lib/releases.ts";

/** Maximum size of a request body. A manifest with a thousand services is far smaller. */
export const maxRequestBytes = 4 * 1024 * 1024;

/** `PUT` and `GET` on `/DIGEST?size=BYTES` under this path transfer a blob. */
export const blobsPath = "/v1/content/pieces";

/** Prometheus endpoints: this node's metrics, and the list of all nodes as scrape targets. */
export const metricsPaths = { own: "/metrics", targets: "/metrics/targets" } as const;

/** An exec session starts with an HTTP `Upgrade` to `execProtocol` on this path. */
export const execPath = "/v1/console";
export const execProtocol = "skein-console/1";
/** Maximum size of an exec frame. It allows for a request with many arguments. */
export const maxExecFrameBytes = 256 * 1024;

/** With the value `viewer`, this header limits a request to that role. */
export const roleHeader = "skein-role";

/** Starts a `Warning` header about the caller's token. The quoted text follows. */
export const tokenWarningPrefix = "299 skein-token ";

/** Whether a URL belongs to the Kubernetes API. */
export function isKubernetesPath(url = ""): boolean {
  return /^\/(?:apis?|openapi|version|healthz|livez|readyz)(?:[/?]|$)/.test(url);
}

export const userAgent = `skein/${currentRelease}`;
