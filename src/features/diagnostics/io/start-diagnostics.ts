import { bindHandlers } from "../../../api/server/handler.ts";
import type { Abortable, ReadableCell } from "../../../lib/index.ts";
import type { NodeWarning } from "../../../model/reasons/schemas.ts";
import type { PortProblem } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { Warnings } from "../../../node/feature.ts";
import type { EventRecorder } from "../../events/io/event-recorder.ts";
import { Doctor } from "../doctor/io/doctor.ts";
import { type DoctorDeps, doctorHandlers } from "../doctor/io/doctor-handlers.ts";
import { startNetworkDiagnostics } from "../network/io/start-network-diagnostics.ts";
import { networkHandlers } from "../network/network-handlers.ts";
import { type PlacementDeps, placementHandlers } from "../placement-handlers.ts";

/** Serves `skein doctor` and `skein why`, including its connectivity checks. */
export function startDiagnostics(
  context: NodeContext,
  sources: Omit<PlacementDeps, "clock"> & {
    readonly events: EventRecorder;
    readonly listAlerts: DoctorDeps["listAlerts"];
    readonly portProblems: ReadableCell<readonly PortProblem[]>;
    /** The node's warnings that the doctor does not detect by itself. */
    readonly componentWarnings: Warnings;
    readonly checkStorage: (options: Abortable) => Promise<readonly NodeWarning[]>;
    readonly refreshWarnings: (options: Abortable) => Promise<unknown>;
  },
) {
  const discovery = startNetworkDiagnostics(context, sources.events);
  const doctor = new Doctor({
    ...context,
    dataDirectory: context.paths.data,
    portProblems: () => sources.portProblems.get().map(({ message }) => message),
    warnings: sources.componentWarnings,
    refreshWarnings: sources.refreshWarnings,
    checkStorage: sources.checkStorage,
    checkDiscovery: discovery.checkDiscovery,
    credentials: () => context.trust.credentials.get(),
  });
  return {
    handlers: {
      ...bindHandlers(doctorHandlers, { ...sources, doctor, clock: context.clock }),
      ...bindHandlers(networkHandlers, { facts: sources.facts, names: discovery }),
      ...bindHandlers(placementHandlers, { ...sources, clock: context.clock }),
    },
  };
}
