/** The transport for all communication between daemons. Its adapters are under `io/`. */
export { awaitPeer, NetworkError } from "./errors.ts";
export { createMemoryNetwork, type MemoryNetwork } from "./memory-network.ts";
export type { NodeSigner } from "./node-signer.ts";
export { PeerCodec } from "./peer-codec.ts";
export type { PeerNetwork, PeerStream, TrafficClass } from "./peer-network.ts";
export {
  type CallContext,
  describeRpcFailure,
  fanOut,
  NotServedError,
  type RpcHost,
  serveUnary,
  type UnaryClient,
  unaryClient,
  unaryProtocol,
} from "./rpc.ts";
export {
  type DuplexProtocol,
  openDuplex,
  type PullProtocol,
  type StreamClient,
  type StreamHandler,
  serveDuplex,
  servePullStream,
  serveStream,
  streamProtocol,
} from "./rpc-stream.ts";
export { type ClusterToken, decodeToken, encodeToken } from "./token.ts";
