import { quoted, type ServiceKey } from "../../lib/index.ts";

/**
 * A suggested next step for an alert. Its command uses qualified names, so it works in any
 * directory.
 */
export type Action = {
  readonly kind:
    | "why"
    | "logs"
    | "rollback"
    | "resume_rollout"
    | "restart"
    | "start"
    | "scale"
    | "resume_node"
    | "remove_node"
    | "doctor"
    | "command";
  readonly label: string;
  readonly command: string;
  readonly target: string;
  readonly replicas?: number;
};

export function why(key: ServiceKey): Action {
  return { kind: "why", label: "Why", command: `skein why ${key}`, target: key };
}

export function logs(key: ServiceKey): Action {
  return { kind: "logs", label: "Logs", command: `skein logs ${key}`, target: key };
}

export function rollBack(key: ServiceKey): Action {
  return { kind: "rollback", label: "Roll back", command: `skein rollback ${key}`, target: key };
}

export function resumeRollout(key: ServiceKey, label = "Resume"): Action {
  const command = `skein rollout resume ${key}`;
  return { kind: "resume_rollout", label, command, target: key };
}

export function restart(key: ServiceKey): Action {
  return { kind: "restart", label: "Restart", command: `skein restart ${key}`, target: key };
}

export function start(key: ServiceKey): Action {
  return { kind: "start", label: "Start", command: `skein start ${key}`, target: key };
}

export function scale(key: ServiceKey, replicas: number): Action {
  const command = `skein scale ${key}=${replicas}`;
  return { kind: "scale", label: `Scale to ${replicas}`, command, target: key, replicas };
}

export function resumeNode(name: string): Action {
  const command = `skein node resume ${name}`;
  return { kind: "resume_node", label: "Resume", command, target: name };
}

export function removeNode(name: string): Action {
  return { kind: "remove_node", label: "Remove", command: `skein node rm ${name}`, target: name };
}

export function labelNode(name: string, label: string): Action {
  return typed(`Label ${name}`, `skein node label ${name} ${quoted(label)}`, name);
}

export function doctor(target = ""): Action {
  return { kind: "doctor", label: "Diagnose", command: "skein doctor", target };
}

/** An action that the UIs only display. The user has to run its command. */
export function typed(label: string, command: string, target = ""): Action {
  return { kind: "command", label, command, target };
}

/** A command that must be run on the given node. */
export function typedOn(node: string, label: string, command: string): Action {
  return typed(`${label} on ${node}`, command, node);
}

/** Finds the process that is using a port. */
export function findHolder(node: string, port: number): Action {
  return typedOn(node, "Find process", `sudo ss -tulnp sport = :${port}`);
}

export function startDaemon(node: string): Action {
  return typedOn(node, "Start", "sudo systemctl start skein");
}
