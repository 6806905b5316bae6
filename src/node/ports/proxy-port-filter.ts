// Applies the port guard to the route table, and tells it what the proxy could not bind.

import { type Abortable, type ServiceKey, splitServiceKey } from "../../lib/index.ts";
import { nodeWarning } from "../../model/reasons/warning.ts";
import {
  conflictsWithAny,
  formatPortClaim,
  isHttpPort,
} from "../../model/spec/network/port-claims.ts";
import type { PortProblem } from "../../model/state/index.ts";
import type { FilteredTable, PortFilter } from "../../proxy/controller/route-loop.ts";
import { emptyTable, type IndexedTable } from "../../proxy/table/indexed-table.ts";
import { listTablePorts, type TablePort, withholdPorts } from "../../proxy/table/table-ports.ts";
import type { PortConflict, PortGuard } from "./port-guard.ts";
import { explainClosedPort } from "./withheld-ports.ts";

interface ProxyStatus {
  /** The table that the proxy was serving before this daemon sent one. */
  readonly previous?: IndexedTable | undefined;
  problems(options: Abortable): Promise<readonly PortProblem[]>;
}

export class ProxyPortFilter implements PortFilter {
  readonly history: PortGuard["history"];
  readonly #guard: PortGuard;
  readonly #proxy: ProxyStatus;
  readonly #httpPort: number;
  /** The table that the proxy confirmed last, and the ports of it that it could not bind. */
  #confirmed: IndexedTable | undefined;
  #unbound: readonly PortConflict[] = [];
  #cache: { readonly inputs: readonly unknown[]; readonly result: FilteredTable } | undefined;

  constructor(guard: PortGuard, proxy: ProxyStatus, httpPort: number) {
    this.history = guard.history;
    this.#guard = guard;
    this.#proxy = proxy;
    this.#httpPort = httpPort;
  }

  listProxyPorts(): readonly TablePort[] {
    return listTablePorts(this.#confirmed ?? this.#proxy.previous ?? emptyTable);
  }

  async filterTable(planned: IndexedTable, options: Abortable): Promise<FilteredTable> {
    await this.#guard.whenReady(options);
    const { state, history } = this.#guard.facts;
    const inputs = [planned, history, state.owners, state.restrictedNamespaces];
    if (this.#cache?.inputs.every((input, i) => input === inputs[i])) return this.#cache.result;
    const hostPorts = [...history.ssh, ...history.foreign];
    const problems: PortProblem[] = [];
    const table = withholdPorts(planned, (requested) => {
      if (!conflictsWithAny(requested, hostPorts)) return [];
      // The proxy binds this port for ingress in any case.
      if (isHttpPort(requested, this.#httpPort)) return [];
      const { namespace } = splitServiceKey(requested.service);
      const withheld = this.#guard.claim(namespace, requested);
      for (const port of withheld)
        problems.push(this.#toProblem({ ...port, namespace }, requested.service));
      return withheld.map(({ published }) => published);
    });
    this.#cache = { inputs, result: { table, problems } };
    return this.#cache.result;
  }

  async reviewProblems(
    table: IndexedTable,
    problems: readonly PortProblem[],
    options: Abortable,
  ): Promise<readonly PortProblem[]> {
    const unbound = problems.flatMap((problem) => toConflict(problem) ?? []);
    const hasNew = unbound.some((port) => !conflictsWithAny(port, this.#unbound));
    this.#confirmed = table;
    this.#unbound = unbound;
    // SSH may have moved to that port since the last detection.
    if (hasNew) await this.#guard.detectSsh(options);
    const foreign = await this.#guard.selectForeign(unbound, options);
    if (foreign.length === 0) return problems;
    // Ask again: the listener is the proxy's own if a retry has succeeded in the meantime.
    const reviewed: PortProblem[] = [];
    for (const problem of await this.#proxy.problems(options)) {
      const port = toConflict(problem);
      const isForeign = port !== undefined && conflictsWithAny(port, foreign);
      if (isForeign) this.#guard.recordForeign([port]);
      // The proxy's own remedy is to free the port.
      reviewed.push(isForeign ? this.#toProblem(port, problem.details?.service) : problem);
    }
    return reviewed;
  }

  #toProblem(port: PortConflict, service: string | undefined): PortProblem {
    const { published, protocol, address, namespace } = port;
    const { cause, remedy } = explainClosedPort(this.#guard.facts, namespace, port);
    const summary = `Port ${formatPortClaim(port)}, wanted by service ${service}, ${cause}`;
    return {
      port: published,
      ...(protocol === "udp" && { protocol }),
      ...(address && { address }),
      ...nodeWarning("port_taken", summary, { remedy, service }),
    };
  }
}

/** Undefined for the node's own ports, which its settings choose. */
function toConflict({ port, protocol, address, details }: PortProblem): PortConflict | undefined {
  if (details?.service === undefined) return undefined;
  const { namespace } = splitServiceKey(details.service as ServiceKey);
  return { protocol: protocol ?? "tcp", published: port, ...(address && { address }), namespace };
}
