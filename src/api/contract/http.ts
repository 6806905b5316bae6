/** No request body may be larger: a manifest of a thousand services stays far below. */
export const maxRequestBytes = 4 * 1024 * 1024;

/** `PUT` and `GET` of `/DIGEST?size=BYTES` below it carry the bytes of a piece. */
export const piecesPath = "/v1/content/pieces";

/** For Prometheus: the metrics of the machine that is asked, and where all machines are. */
export const metricsPaths = { own: "/metrics", targets: "/metrics/targets" } as const;

/** Where a console begins: a request that asks for an `Upgrade` to this protocol. */
export const consolePath = "/v1/console";
export const consoleProtocol = "skein-console/1";
/** The most that any frame of a console has: of a request with many arguments. */
export const maxConsoleFrameBytes = 256 * 1024;

/** With the value `viewer`, a request does without all rights above that role. */
export const roleHeader = "skein-role";
