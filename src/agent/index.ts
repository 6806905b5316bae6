/**
 * The agent reconciles this node's containers with its assigned tasks: it starts, restarts,
 * health-checks and stops them, and reports their status. It works without the rest of the cluster.
 */
export type { Agent, AgentOptions } from "./agent.ts";
export { startAgent } from "./agent-loop.ts";
export type { HealthProbeResult, Probes } from "./health/health.ts";
export type { ListeningSocket, SocketOwner, SocketScanner } from "./health/sockets.ts";
export { startImagePrefetch } from "./image-prefetch.ts";
export type { TaskIncident } from "./incident.ts";
export {
  findNetworkHolder,
  findTaskSocketOwner,
} from "./network/task-network.ts";
