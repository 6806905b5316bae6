/**
 * The agent reconciles this node's containers with its assigned tasks: it starts, restarts,
 * health-checks and stops them, and reports their status. It works without the rest of the cluster.
 */
export type { Agent, AgentOptions } from "./agent.ts";
export { startAgent } from "./agent-loop.ts";
export type { ProbeResult, Probes } from "./health/health.ts";
export type { Listener, SocketLook, SocketOwner } from "./health/sockets.ts";
export { type ImagesAhead, startImagesAhead } from "./images-ahead.ts";
export type { Incident } from "./incident.ts";
export { firstClientPort, holderOf, ownerOf } from "./network/task-network.ts";
