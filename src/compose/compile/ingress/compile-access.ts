// Compiles how a service is reached from outside the cluster: published ports and ingress rules.

import type { TaskTemplate } from "../../../model/spec/service-spec.ts";
import type { Section } from "../../load/section.ts";
import { compileExpose, compilePorts, type PlacedPort } from "../network/compile-ports.ts";
import { compileIngress, type PlacedRule } from "./compile-ingress.ts";

type Access = {
  readonly ports: readonly PlacedPort[];
  /** The container ports in `ports` and `expose`, except long ranges. */
  readonly ownPorts: readonly number[];
  readonly rules: readonly PlacedRule[];
};

/** As in Compose, `network_mode: host` and `none` publish no ports. */
export function compileAccess(section: Section, mode: TaskTemplate["networkMode"]): Access {
  const { diagnostics } = section;
  const ports = compilePorts(section, diagnostics);
  const exposed = compileExpose(section, diagnostics);
  const withExposed = (some: readonly PlacedPort[]) => [
    ...some.flatMap(({ port }) => (port.count === undefined ? port.target : [])),
    ...exposed,
  ];
  const tcpPorts = withExposed(ports.filter(({ port }) => port.protocol === "tcp"));
  const ownPorts = withExposed(ports);
  const rules = compileIngress(section, {
    ports: tcpPorts.length > 0 ? tcpPorts : ownPorts,
    diagnostics,
  });
  if (mode === undefined) return { ports, ownPorts, rules };
  if (ports[0] !== undefined) {
    diagnostics.notice(
      ports[0].position,
      `no port is published with \`network_mode: ${mode}\``,
      mode === "host" ? "the process listens directly on the ports of its host" : undefined,
    );
  }
  if (mode === "host") return { ports: [], ownPorts: exposed, rules };
  const unreached = "cannot reach a container with `network_mode: none`";
  for (const { position } of rules) {
    diagnostics.problem(position, `requests ${unreached}`, "put it on an `internal` network");
  }
  if (section.has("x-healthcheck")) {
    const hint = "use `healthcheck`, which runs inside the container";
    diagnostics.problem(section.positionOf("x-healthcheck"), `the daemon ${unreached}`, hint);
  }
  return { ports: [], ownPorts: [], rules };
}
