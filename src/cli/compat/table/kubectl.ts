// Compatibility aliases for kubectl commands.

import { type AliasTable, near, none, same } from "../../hints/alias.ts";
import {
  attachAlias,
  contextNote,
  editFileNote,
  rolloutWaitNote,
  wholeServiceNote,
} from "../../hints/shared-aliases.ts";

const pods = "pods|pod|po";
const workloads =
  "deployment|deployments|deploy|statefulset|statefulsets|sts|daemonset|daemonsets|ds|replicaset|replicasets|rs";
const services = "service|services|svc";
const jobs = "jobs|job";
const cronJobs = "cronjobs|cronjob|cj";
const nodes = "nodes|node|no";
const namespaces = "namespace|namespaces|ns";
const secrets = "secret|secrets";
const configs = "configmap|configmaps|cm";
const volumes = "pvc|pv|persistentvolumeclaims|persistentvolumes|volumes";

const kubectlNote =
  "For Kubernetes objects, use kubectl itself with the output of `skein kubeconfig`.";
const waitNote =
  "Commands that change a service wait for it. After -d or up --no-wait, use rollout status, also for a job.";
const singleValueNote = `It holds one value, which comes from a file or standard input. ${kubectlNote}`;

export const kubectl: AliasTable = {
  title: "kubectl",
  names: ["kubectl"],
  aliases: [
    same("apply", "up"),
    same("diff", "plan --exit-code"),
    near(
      "create|replace -f|--filename=FILE",
      "up -f FILE",
      "One command creates and updates services, from a Compose file or Kubernetes manifests.",
    ),
    same(`get ${pods} SERVICE.N`, "inspect SERVICE.N"),
    same(`get ${pods}|tasks [SERVICE...]`, "ps [SERVICE...]"),
    same(`get ${workloads}|${services}|endpoints|ep|all`, "ls"),
    same(`get ${nodes}`, "node ls"),
    same(`get ${namespaces}`, "ns ls"),
    same("get events|event|ev", "events"),
    same(`get ${jobs}`, "job ls"),
    same(`get ${cronJobs}`, "cron ls"),
    same(`get ${secrets}`, "secret ls"),
    same(`get ${configs}`, "config-file ls"),
    same(`get ${volumes}`, "volume ls"),
    same("get ingress|ingresses|ing|routes", "route ls"),
    same("get certificates|certificate|cert", "certificate ls"),
    same("get quota|resourcequota|resourcequotas", "ns ls"),
    same("get hpa", "ls"),
    same(
      `describe|get ${workloads}|${services}|${pods}|${jobs}|${cronJobs} SERVICE`,
      "inspect SERVICE",
    ),
    same(`describe|get ${nodes} NODE`, "node inspect NODE"),
    same(`describe|get ${secrets} NAME`, "secret inspect NAME"),
    same(`describe|get ${configs} NAME`, "config-file inspect NAME"),
    same(`describe|get ${volumes} VOLUME`, "volume inspect VOLUME"),
    same(`describe|get ${namespaces} NAME`, "ns ls -n NAME"),
    near(
      "describe|get ingress|ingresses|ing NAME",
      "route ls",
      `Routes are listed by host name. ${kubectlNote}`,
    ),
    near("get KIND,KINDS", "ls", "One kind is listed at a time."),
    same("events --for=node/NODE", "events node/NODE"),
    same("events --for=KIND/NAME", "events NAME"),
    same("logs SERVICE"),
    same("exec SERVICE COMMAND..."),
    same("cluster-info", "status"),
    same(`scale ${workloads} SERVICE --replicas=N`, "scale SERVICE=N"),
    same("scale SERVICE --replicas=N", "scale SERVICE=N"),
    same(`rollout restart [${workloads}] SERVICE`, "restart SERVICE"),
    same(`[rollout] undo [${workloads}] SERVICE`, "rollback SERVICE"),
    same(`rollout history [${workloads}] SERVICE`, "history SERVICE"),
    same(`rollout pause [${workloads}] SERVICE`, "rollout pause SERVICE"),
    same(`rollout resume [${workloads}] SERVICE`, "rollout resume SERVICE"),
    same(`rollout status [${workloads}] SERVICE`, "rollout status SERVICE"),
    near("rollout promote SERVICE", "rollout resume SERVICE", "This continues a paused canary."),
    near("rollout abort SERVICE", "rollback SERVICE", "An update is aborted by rolling back."),
    near(
      `wait --for=condition=available ${workloads} SERVICE`,
      "rollout status SERVICE",
      rolloutWaitNote,
    ),
    near(
      `wait --for=condition=complete ${jobs} SERVICE`,
      "rollout status SERVICE",
      rolloutWaitNote,
    ),
    none("wait --for=CONDITION [ARGS...]", waitNote),
    same("delete -f|--filename=FILE", "down -f FILE"),
    same(`delete ${workloads}|${jobs}|${cronJobs} SERVICE...`, "rm SERVICE..."),
    same(`delete ${namespaces} NAME`, "ns rm NAME"),
    same(`delete ${secrets} NAME...`, "secret rm NAME..."),
    same(`delete ${configs} NAME...`, "config-file rm NAME..."),
    near(
      `delete ${services} SERVICE...`,
      "rm SERVICE...",
      "Removing a service also removes its containers.",
    ),
    none(
      `delete ${workloads}|${services}|all --all`,
      "Remove all services of a namespace with: `skein down -n NAMESPACE --remove-orphans`",
    ),
    none(
      `delete ${secrets}|${configs}|${volumes}|${jobs}|${cronJobs}|${nodes}|${namespaces} --all`,
      "These can only be removed by name.",
    ),
    near(`delete ${pods} --all`, "restart", wholeServiceNote),
    none(`delete ${pods}`, `${wholeServiceNote} ${kubectlNote}`),
    near(`delete ${pods} SERVICE.N`, "restart SERVICE", wholeServiceNote),
    near(`delete ${pods} SERVICE`, "restart SERVICE", wholeServiceNote),
    near(
      `delete ${volumes} VOLUME...`,
      "volume rm VOLUME...",
      "Removing a volume deletes its data.",
    ),
    near(
      `delete ${nodes} NODE...`,
      "node rm NODE...",
      "A removed node can return only by joining with a token.",
    ),
    near("delete SERVICE", "rm SERVICE", "Removing a service also removes its containers."),
    same("drain NODE", "node drain NODE"),
    same("uncordon NODE", "node uncordon NODE"),
    same("cordon NODE", "node cordon NODE"),
    same(`label ${nodes} NODE LABEL...`, "node label NODE LABEL..."),
    none(
      "taint [ARGS...]",
      "Label the node, and keep services off it with `deploy.placement.constraints`.",
    ),
    same(`top ${nodes} [NODE]`, "top --once nodes [NODE]"),
    same(`top ${pods} [SERVICE]`, "top --once tasks [SERVICE]"),
    near(
      "run NAME --image=IMAGE [ARGS...]",
      "run --name NAME IMAGE [ARGS...]",
      "The image runs once, attached to this terminal unless -d is given.",
    ),
    same("create job [NAME] --from=cronjob/JOB", "cron trigger JOB"),
    same("create job [NAME] --from=job/JOB", "job run JOB"),
    near(
      `create ${namespaces} NAME`,
      "ns ls",
      "A namespace is created by deploying to it, with a file's `name` or with `-n`.",
    ),
    near(
      "create secret docker-registry [ARGS...]",
      "registry login --help",
      "Registry logins are stored separately from secrets.",
    ),
    near(
      "create secret generic NAME --from-file=KEY=FILE",
      "secret create NAME FILE",
      singleValueNote,
    ),
    near("create secret generic NAME --from-file=FILE", "secret create NAME FILE", singleValueNote),
    near("create secret [ARGS...]", "secret create --help", singleValueNote),
    near(
      `create ${configs} NAME --from-file=KEY=FILE`,
      "config-file create NAME FILE",
      singleValueNote,
    ),
    near(
      `create ${configs} NAME --from-file=FILE`,
      "config-file create NAME FILE",
      singleValueNote,
    ),
    near(`create ${configs} [ARGS...]`, "config-file create --help", singleValueNote),
    near(
      `create ${workloads}|${services}|${jobs}|${cronJobs}|ingress [ARGS...]`,
      "up",
      "A service is described in a Compose file or a Kubernetes manifest.",
    ),
    near("edit|set|patch|annotate|label [ARGS...]", "up", `${editFileNote} ${kubectlNote}`),
    near(
      "expose [ARGS...]",
      "up",
      "Write `ports` or `x-ingress` in the Compose file, or a Service in the Kubernetes manifest.",
    ),
    near(
      "autoscale [ARGS...]",
      "up",
      "Write `x-autoscale` in the Compose file, or a HorizontalPodAutoscaler in the Kubernetes manifest.",
    ),
    same("port-forward SERVICE PORT..."),
    near(
      "debug SERVICE [ARGS...]",
      "exec SERVICE sh",
      "A container cannot be added to a running task.",
    ),
    near(
      "explain|api-resources|api-versions [ARGS...]",
      "config --schema",
      `This describes Compose files. ${kubectlNote}`,
    ),
    near(
      "kustomize [ARGS...]",
      "config",
      `To merge Compose files, give -f several times. ${kubectlNote}`,
    ),
    same("auth whoami", "whoami"),
    near("auth [ARGS...]", "whoami", "Permissions follow from the token's role and namespaces."),
    same("config get-contexts", "ctx ls"),
    same("config current-context", "ctx show"),
    same("config use-context|use NAME", "ctx use NAME"),
    same("config delete-context NAME", "ctx rm NAME"),
    near(
      "config view [ARGS...]",
      "ctx ls",
      "The contexts file contains tokens, so it is not printed.",
    ),
    near("config view --minify [ARGS...]", "ctx ls", "The context in use is marked."),
    none(
      "config set-context --current [ARGS...]",
      "The namespace is that of the folder's project, of SKEIN_NAMESPACE, or of the context: ctx add takes -n.",
    ),
    near("config set-context|set-cluster|set-credentials [ARGS...]", "ctx add --help", contextNote),
    attachAlias,
    same("cp FROM TO"),
  ],
};
