import { maxPorts, maxRangePorts } from "../../../src/compose/compile/network/compile-ports.ts";
import { maxWatches } from "../../../src/features/kubernetes/api/watch.ts";
import { maxCombinations } from "../../../src/features/kubernetes/policies/compile-policy.ts";
import { maxRanges } from "../../../src/features/kubernetes/routes/source-ranges.ts";
import { maxConnections as maxForwardedConnections } from "../../../src/features/kubernetes/streams/io/port-forward.ts";
import { maxConnections as maxPodApiConnections } from "../../../src/features/pod-api/io/start-pod-api.ts";
import { maxUsers } from "../../../src/features/secrets/route-users.ts";
import { maxAddressCandidates } from "../../../src/model/state/automation/public-address.ts";
import { maxOrders, orderWindowMs } from "../../../src/model/state/certificates/schedule.ts";
import { maxListeningPorts } from "../../../src/model/state/task.ts";
import {
  apiConnectionsPerSourceMax,
  connectionsMax,
  connectionsPerSourceMax,
} from "../../../src/proxy/discovery/io/connection-dispatcher.ts";
import { flowsMax } from "../../../src/proxy/discovery/io/netfilter/udp-flow-table.ts";
import { requestFieldsMax, responseFieldsMax } from "../../../src/proxy/http/header-fields.ts";
import { requestHeadMaxBytes, responseHeadMaxBytes } from "../../../src/proxy/http/http-head.ts";
import {
  authTimeoutMs,
  bodyStallTimeoutMs,
  clientConnectionsMax,
  clientIdleTimeoutMs,
  clientsShareOfFiles,
  headTimeoutMs,
  replicaStallTimeoutMs,
  slowReaderTimeoutMs,
  streamsPerSessionMax,
} from "../../../src/proxy/io/limits.ts";

const count = (value: number) => value.toLocaleString("en-US");
const seconds = (ms: number) => `${ms / 1_000} s`;

export const limits: readonly (readonly [what: string, limit: string])[] = [
  [
    "Published ports of a service",
    `${count(maxPorts)}, and ${count(maxRangePorts)} more in ranges`,
  ],
  [
    "Listening ports that Skein detects in a container",
    `${maxListeningPorts} for TCP, and as many for UDP`,
  ],
  [
    "Connections from outside to one node",
    `${count(clientConnectionsMax)}, or ${clientsShareOfFiles * 100}% of the proxy's limit on open files if that is less. One that is not HTTP counts twice`,
  ],
  [
    "Connections of one node's containers through its proxy",
    `${count(connectionsMax)}, and ${count(connectionsPerSourceMax)} of one client`,
  ],
  ["UDP flows on one node", `${count(flowsMax)} between services, and as many on published ports`],
  ["Headers of a request", `${requestFieldsMax}, with ${requestHeadMaxBytes / 1_024} KiB in all`],
  [
    "Headers of a response",
    `${responseFieldsMax}, with ${responseHeadMaxBytes / 1_024} KiB in all`,
  ],
  ["Requests in progress on one HTTP/2 connection", count(streamsPerSessionMax)],
  ["Time for a client of a route to send its headers", seconds(headTimeoutMs)],
  ["Pause in a request's body", seconds(bodyStallTimeoutMs)],
  ["Pause of a replica in reading a request", seconds(replicaStallTimeoutMs)],
  ["Pause of a client in reading a response", seconds(slowReaderTimeoutMs)],
  ["Pause between two requests on a connection", seconds(clientIdleTimeoutMs)],
  ["Time for the authenticator of `forward_auth` to respond", seconds(authTimeoutMs)],
  ["Certificate orders of a cluster", `${maxOrders} in ${orderWindowMs / 3_600_000} hours`],
  [
    "Nodes that can hold the public address",
    `The ${maxAddressCandidates} eligible nodes that joined first`,
  ],
  ["Basic auth users of an Ingress", `The first ${count(maxUsers)} of its Secret`],
  ["Networks in the allow-list of an Ingress", count(maxRanges)],
  ["Combinations of peer and port in a namespace's NetworkPolicies", count(maxCombinations)],
  ["Kubernetes watches on one node", count(maxWatches)],
  ["Connections of one `kubectl port-forward`", count(maxForwardedConnections)],
  [
    "Connections to the in-cluster Kubernetes API",
    `${apiConnectionsPerSourceMax} of one pod, and ${count(maxPodApiConnections)} of one node's pods`,
  ],
];
