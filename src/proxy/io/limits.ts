/** Bounds of the proxy process. But for the first, each of its workers has them for itself. */

/** Connections of clients at a time, over all ports; fewer where files would run out for replicas. */
export const clientConnectionsMax = 50_000;
export const clientsShareOfFiles = 0.8;
/** Beyond that, the longest idle of so many is closed for a new one; if none is idle, the new one. */
export const evictionChoices = 64;
/** Those that a daemon keeps waiting while it has no proxy. */
export const heldConnectionsMax = 10_000;
/** Connections on the one port that have not yet shown what they are. */
export const unclassifiedMax = 512;
/** The same of one source address: members need a place for milliseconds only. */
export const unclassifiedPerSourceMax = 64;
/**
 * Connections handed to the daemon's libp2p that are younger than what it gives a stranger to
 * prove itself. Fewer than libp2p takes at a time, so that its own limit is never reached.
 */
export const youngPeersMax = 160;
export const youngPeersPerSourceMax = 48;
export const youngPeerMs = 3_000;
/** TLS connections to the API, whose clients show who they are only with each request. */
export const apiConnectionsMax = 1_024;
export const apiConnectionsPerSourceMax = 128;
/** How long a connection on the one port may take to show it, and to finish its handshake. */
export const classifyTimeoutMs = 2_000;
export const handshakeTimeoutMs = 5_000;

/** On the HTTPS port: until the ClientHello, and from there to the handshake's end. */
export const clientHandshakeTimeoutMs = 10_000;
/** Handshakes under way; the oldest gives way to another. */
export const clientHandshakesMax = 2_048;
/** Who is silent there for so long belongs to the service that publishes the port. */
export const helloSilenceMs = 2_000;

/** Ports at which all workers listen; any further are the first one's alone. */
export const sharedPortsMax = 64;
/** Of a second, for which the first worker must be busy before the others are started unasked. */
export const busyShare = 0.6;
/** Between two starts of workers, where one has failed. */
export const workerRetryMs = 60_000;

/** From a request's first octet to the end of its head. */
export const headTimeoutMs = 10_000;
/** A client's connection between two requests. */
export const clientIdleTimeoutMs = 60_000;
/** Pauses within a request's body, and of a client that does not read. */
export const bodyStallTimeoutMs = 60_000;
export const slowReaderTimeoutMs = 120_000;
/** A replica that takes nothing of a body, or does not ask for one that waits for `100 Continue`. */
export const replicaStallTimeoutMs = 300_000;
/** A replica's silence, after which a client that ended its side within the answer counts as gone. */
export const leftSilenceMs = 1_000;
/** A client's silence after the last answer, once that has left; who still sends is read. */
export const lingerTimeoutMs = 5_000;
/** The same where only octets are passed on: from the end of what there was to send. */
export const relayLingerTimeoutMs = 2_000;
/** For the request that follows an answer which could not say any more that it is the last. */
export const lastRequestTimeoutMs = 1_000;
/** A removed port's connections, before they are cut. */
export const drainTimeoutMs = 60_000;
/** All that is open when the process is told to end, and what nobody sends anything on. */
export const lastDrainTimeoutMs = 10_000;
export const lastSilenceMs = 1_000;
/** After a proxy has handed over: until it closes connections without a request, and until it cuts all. */
export const retiredIdleMs = 10_000;
export const retiredMaxMs = 600_000;
/** Kept of what a client sends ahead of its turn, before it is made to wait. */
export const pipelinedMaxBytes = 65_536;
/** Messages up to this size are put together in one piece. */
export const singleWriteMaxBytes = 12_288;
export const readMaxBytes = 131_072;
/** Reasons of failed requests that are logged in an interval, each once and then with its count. */
export const failureKindsMax = 10;
export const failureLogIntervalMs = 60_000;

/** Streams at a time on one connection of HTTP/2. */
export const streamsPerSessionMax = 128;
/** Each client may have as many as a browser opens connections; all share the rest. */
export const fairStreams = 6;
export const sharedStreamsMax = 10_000;
/** What the other side may send ahead, on one stream and on all of a connection. */
export const streamWindowBytes = 262_144;
export const sessionWindowBytes = 4 * streamWindowBytes;
/** Kept of a request's body, for the case that a replica refuses its stream. */
export const replayMaxBytes = 65_536;

export const connectTimeoutMs = 1_000;
/** TCP, TLS and the owner's answer together. */
export const tunnelTimeoutMs = 3_000;
/**
 * Requests that connect at a time to one endpoint of another machine, and how many more may for each
 * that is under way there: those that last, as WebSockets do, free no connection.
 */
export const dialsAtFirst = 4;
export const dialsPerUse = 0.25;
/** No more may after one that took so long, and twice as long as the quickest: they queue there. */
export const crowdedDialMs = 500;
/** All attempts to find an endpoint for one request; but so many are tried, however slow each is. */
export const findEndpointTimeoutMs = 5_000;
export const triedEndpointsMin = 3;
/** Pauses between rounds over all endpoints, while the next table may be on its way. */
export const roundPausesMs: readonly number[] = [100, 300, 600];
/** The list of removed nodes, as proxies tell it each other. */
export const noticeMaxBytes = 1_048_576;
/** How often a request that got no answer may be sent again. */
export const resendsMax = 3;
/** A process that ends may close its connections so long before its listener. */
export const dyingMs = 100;

/** Requests and connections that wait for one service to wake. */
export const heldPerServiceMax = 1_000;
/** They go on in groups that the shortest usual backlog of a listener, five, has room for. */
export const letThroughAtOnce = 4;
export const letThroughEveryMs = 20;
/** Of these, so many connect at a time: hundreds of handshakes at once would all be late. */
export const letThroughDialsMax = 16;
/** The daemon's question who is waited for stays open so long: less than it waits for an answer. */
export const wantedPollMs = 8_000;

/** Idle connections kept per endpoint, and for how long. */
export const idlePerEndpointMax = 128;
export const upstreamIdleTimeoutMs = 20_000;
/** A request that must not be sent twice only takes a connection that was busy just now. */
export const freshIdleMs = 1_000;
/** `100 Continue` and its like before one final answer. */
export const interimAnswersMax = 32;

/** What an `auto` port waits for the client's first octets, before the server may speak. */
export const sniffTimeoutMs = 100;
/** A server that closes a silent connection of such a port within this time refuses the client. */
export const refusalMs = 1_000;
/**
 * How often connections are checked against their deadlines, and ports that could not be bound are
 * tried again.
 */
export const sweepIntervalMs = 1_000;
/** Connections that are checked in one turn of the loop. */
export const sweptAtOnce = 256;
/** Clients whose leaving is acted on at once in one turn of the loop. */
export const endsAtOnce = 16;
/** Of those beyond that. Each takes some 50 µs. */
export const endsPerMs = 4;

/** Calls at a time on one link, the connection that a node's calls to another share. */
export const streamsPerLinkMax = 10_000;
/** What the windows of all streams may grow by. */
export const windowBudgetBytes = 64 * 1_048_576;
/** With more than this waiting to leave on a link, streams take turns and datagrams are dropped. */
export const linkBacklogBytes = 524_288;
/** Frames that wait: more than all streams have to say, so the other side asks and never reads. */
export const linkBacklogFramesMax = 25 * streamsPerLinkMax;
/** Datagrams of one flow that wait for room in the kernel. */
export const queuedDatagramsMax = 64;
/** A call without an answer for so long: is it the task that is slow, or the node that is gone? */
export const slowAnswerMs = 200;
/** Further connect timeouts for an answer that is held up behind the data of other calls. */
export const lagTimeoutsMax = 4;
/** A link's silence before it is asked for a word, and before it is given up. */
export const linkPingMs = 5_000;
export const linkSilenceMaxMs = 60_000;
/** For that word, once its node counts as lost. */
export const linkDoubtMs = 2_000;
/** A node that nobody calls for so long is neither probed nor kept connected. */
export const peerIdleMs = 60_000;
/** Pauses between the probes of a node that does not answer, and how many may be under way. */
export const probePauseMs = 25;
export const probePauseMaxMs = 250;
export const probesMax = 5;
/** Streams at a time that stay with their connection's replica. */
export const stayingStreamsMax = 8;
