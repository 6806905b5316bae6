// Validates the containers of a pod.

import type { IContainer } from "kubernetes-models/v1/Container";
import type { IPodSpec } from "kubernetes-models/v1/PodSpec";
import type { Findings } from "../../findings.ts";
import { checkPort, isName } from "../../names.ts";
import { parseQuantity } from "../../quantity.ts";
import { checkUnique, itemsAt, requireName } from "./checks.ts";
import { checkEnvironment } from "./environment.ts";
import { checkHooks, checkProbes, probeFields } from "./probes.ts";
import { checkContainerSecurity } from "./security.ts";
import { checkMounts } from "./volumes.ts";

export function checkContainers(
  findings: Findings,
  path: string,
  spec: IPodSpec,
  volumes: ReadonlySet<string>,
): void {
  if (!spec.containers?.length) findings.required(`${path}.containers`);
  const names = new Set<string>();
  const hostPorts = new Set<string>();
  for (const list of ["containers", "initContainers"] as const) {
    const isInit = list === "initContainers";
    for (const [at, container] of itemsAt(`${path}.${list}`, spec[list])) {
      checkUnique(findings, `${at}.name`, container.name, names);
      checkContainer(findings, at, container);
      checkMounts(findings, `${at}.volumeMounts`, container, volumes);
      checkPorts(
        findings,
        at,
        container,
        isInit ? new Set() : hostPorts,
        !isInit && spec.hostNetwork,
      );
      if (isInit) findings.oneOf(`${at}.restartPolicy`, container.restartPolicy, ["Always"]);
      else if (container.restartPolicy !== undefined)
        findings.forbidden(
          `${at}.restartPolicy`,
          "only an init container has its own: set the pod's",
        );
      if (!isInit || container.restartPolicy === "Always") {
        checkProbes(findings, at, container);
        checkHooks(findings, at, container, spec.terminationGracePeriodSeconds);
        continue;
      }
      for (const field of ["lifecycle", ...probeFields] as const)
        if (container[field])
          findings.forbidden(
            `${at}.${field}`,
            "remove it, or make this a sidecar with restartPolicy: Always",
          );
    }
  }
}

function checkContainer(findings: Findings, path: string, container: IContainer): void {
  requireName(findings, `${path}.name`, container.name, "dnsLabel");
  if (!container.image) findings.required(`${path}.image`);
  findings.oneOf(`${path}.imagePullPolicy`, container.imagePullPolicy, [
    "Always",
    "IfNotPresent",
    "Never",
  ]);
  findings.oneOf(`${path}.terminationMessagePolicy`, container.terminationMessagePolicy, [
    "FallbackToLogsOnError",
    "File",
  ]);
  checkEnvironment(findings, path, container);
  checkResources(findings, `${path}.resources`, container.resources);
  checkContainerSecurity(findings, `${path}.securityContext`, container.securityContext);
}

function checkPorts(
  findings: Findings,
  path: string,
  { ports }: IContainer,
  hostPorts: Set<string>,
  isHostNetwork = false,
): void {
  const names = new Set<string>();
  for (const [at, { name, containerPort, hostPort, hostIP = "", protocol }] of itemsAt(
    `${path}.ports`,
    ports,
  )) {
    if (name) {
      checkPort(findings, `${at}.name`, name);
      checkUnique(findings, `${at}.name`, name, names);
    }
    if (containerPort) checkPort(findings, `${at}.containerPort`, containerPort);
    else findings.required(`${at}.containerPort`);
    findings.oneOf(`${at}.protocol`, protocol, ["SCTP", "TCP", "UDP"]);
    if (!hostPort) continue;
    checkPort(findings, `${at}.hostPort`, hostPort);
    checkUnique(findings, `${at}.hostPort`, `${protocol}/${hostIP}/${hostPort}`, hostPorts);
    if (isHostNetwork && hostPort !== containerPort)
      findings.invalid(`${at}.hostPort`, hostPort, "with hostNetwork, use the containerPort");
  }
}

function checkResources(
  findings: Findings,
  path: string,
  { limits = {}, requests = {} }: IContainer["resources"] = {},
): void {
  for (const [list, amounts] of Object.entries({ limits, requests })) {
    for (const [name, amount] of Object.entries(amounts)) {
      const at = `${path}.${list}[${name}]`;
      if (
        !isName("labelKey", name) ||
        !/^(cpu|memory|ephemeral-storage)$|^hugepages-|\//.test(name)
      )
        findings.invalid(at, name, "use cpu, memory, ephemeral-storage or a name with a domain");
      if (`${amount}`.startsWith("-")) findings.invalid(at, amount, "use an amount of at least 0");
    }
  }
  for (const [name, amount] of Object.entries(requests))
    if ((parseQuantity(amount) ?? 0) > (parseQuantity(limits[name]) ?? Number.POSITIVE_INFINITY))
      findings.invalid(
        `${path}.requests`,
        amount,
        `request at most the ${name} limit, ${limits[name]}`,
      );
}
