// The protocols that daemons speak to the cluster port of another node, besides libp2p.

/** ALPN name of a bulk connection. The proxy authenticates it and passes it to its daemon. */
export const bulkProtocol = "skein-bulk/1";

/** First byte of a path MTU probe. The proxy echoes its first read, and closes. */
export const mtuProbeFirst = 0x01;
