import type { RecordAudit } from "../../../api/server/audit.ts";
import type { OpenExecSession } from "../../../api/server/io/exec-endpoint.ts";
import type { RequestLimiter } from "../../../api/server/io/request-limiter.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { FactsSource } from "../../../node/facts.ts";
import type { EventsBackend } from "../../events/event-handlers.ts";
import type { PinImage } from "../../images/pin-images.ts";
import type { FindPlatformImages } from "../../images/resolve-platforms.ts";
import type { ListMetrics } from "../cluster/metrics.ts";
import type { ReadLogs } from "../streams/logs.ts";
import type { ValueDeps } from "../values/config-map.ts";

/** What the Kubernetes API takes from the node and from other features. */
export type KubernetesDeps = FactsSource &
  ValueDeps &
  Pick<
    NodeContext,
    "state" | "observations" | "submit" | "clock" | "random" | "logger" | "signal"
  > & {
    readonly raft: Pick<NodeContext["raft"], "barrier">;
    readonly recordAudit: RecordAudit;
    readonly deployGate: NodeContext["deployGate"];
    readonly policyGate?: NodeContext["policyGate"];
    readonly limiter?: RequestLimiter;
    readonly pinImage: PinImage;
    readonly findPlatformImages?: FindPlatformImages;
    readonly followEvents: EventsBackend["followEvents"];
    readonly listMetrics: ListMetrics;
    readonly readLogs: ReadLogs;
    readonly openExec: OpenExecSession;
  };
