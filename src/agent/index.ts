/**
 * Makes this node match: compares its agreed tasks with its containers, starts, restarts,
 * checks and stops them, and says how they are. Works without the rest of the cluster.
 */
export type { Agent, AgentOptions } from "./agent.ts";
export { startAgent } from "./agent-loop.ts";
export type { ProbeResult, Probes } from "./health/health.ts";
export type { Listener, SocketLook, SocketOwner } from "./health/sockets.ts";
export { type ImagesAhead, startImagesAhead } from "./images-ahead.ts";
export type { Incident } from "./incident.ts";
export { firstClientPort, holderOf, ownerOf } from "./network/task-network.ts";
