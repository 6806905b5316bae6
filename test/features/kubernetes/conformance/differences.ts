// Where Skein deliberately answers differently from Kubernetes. The support page prints this list.

import type { Step } from "./sequences.ts";

type Outcome = {
  readonly code: number;
  readonly causes: readonly string[];
  readonly values: object;
};

type Disagreement = {
  readonly kind: string;
  readonly step: Step;
  readonly real: Outcome;
  readonly skein: Outcome;
  /** One line for each value that differs, starting with its path. */
  readonly found: readonly string[];
};

type Difference = {
  readonly text: string;
  /** Hides one value of an object. The path starts with the kind. */
  masks?(path: string, real: unknown, skein: unknown): boolean;
  /** Accepts a different answer. */
  excuses?(disagreement: Disagreement): boolean;
};

const furtherCauses: Readonly<Record<string, RegExp>> = {
  DaemonSet: /Required spec\.selector$|NotSupported .*\]\.restartPolicy$/,
  HorizontalPodAutoscaler: /Forbidden spec\.metrics$|spec\.minReplicas$|scaleTargetRef\.kind$/,
  StorageClass: /Forbidden provisioner$/,
  Ingress: /Invalid .*\.backend$/,
  Job: /spec\.completions$/,
  ReplicationController: /Invalid spec\.selector/,
  ResourceQuota: /Forbidden spec\.hard/,
  Service: /Forbidden .*\.nodePort$/,
};

const refusals = [
  /Forbidden spec\.(replicas|completions|parallelism|metrics(\[\d+\])?)$/,
  /Invalid .*\.(maxReplicas|averageUtilization|nfs\.server)$/,
  /Forbidden (provisioner|.*\.emptyDir\.medium)$/,
  /NotSupported reclaimPolicy$/,
];

export const differences: readonly Difference[] = [
  {
    text: "Messages have their own wording. A 422 may omit errors that follow from a listed one. A few name a further or more exact field, such as the missing selector of a DaemonSet.",
    excuses: ({ kind, real, skein }) =>
      real.code === 422 &&
      skein.causes.length > 0 &&
      skein.causes.every(
        (cause) => real.causes.includes(cause) || furtherCauses[kind]?.test(cause),
      ),
  },
  {
    text: "Valid settings that Skein cannot honor get 422: the refused fields above, and values such as a Job's `completions: 0` or more than 10,000 replicas.",
    excuses: ({ real, skein }) =>
      real.code < 400 &&
      skein.causes.length > 0 &&
      skein.causes.every((cause) => refusals.some((pattern) => pattern.test(cause))),
  },
  {
    text: "Types are checked, and quantities made canonical, before conflicts are looked for. So `0.5` does not conflict with `500m`.",
    excuses: ({ real, skein, step }) =>
      real.code === 409 &&
      skein.code === 400 &&
      /\[\[1\]\]|"(storage|cpu|memory)":"\D/.test(JSON.stringify(step.body)),
  },
  {
    text: "In a strategic merge patch, `null` always means absent. Inside a new or replacing value, Kubernetes reads it as zero.",
    excuses: ({ step, found }) =>
      /:null/.test(JSON.stringify(step.body)) &&
      found.some((line) => /: undefined instead of "0?"$/.test(line)) &&
      // The extra value also has a manager, and may count as a generation.
      found.every((line) =>
        /: undefined instead of | of .*Update|\.metadata\.generation/.test(line),
      ),
  },
  {
    text: "Scaling a ReplicationController keeps its managers as for a Deployment. Kubernetes duplicates an entry, and later loses it.",
    excuses: ({ found }) =>
      found.every((line) => line.startsWith("ReplicationController.spec.replicas of ")),
  },
  {
    text: "A claim is bound, and has its class and volume name, as soon as it is created.",
    excuses: ({ found }) =>
      found.every((line) =>
        /^PersistentVolumeClaim\.spec\.(volumeName|storageClassName): .* undefined$/.test(line),
      ),
  },
  {
    text: "The answer to a DELETE never includes the data or annotations of a ConfigMap or Secret.",
    excuses: ({ step, found }) =>
      step.method === "DELETE" &&
      found.every((line) => /^ConfigMap\.(data|binaryData|metadata\.annotations)/.test(line)),
  },
  {
    text: "A PodDisruptionBudget can be replaced without a `resourceVersion`, and its selector takes `$patch`.",
    excuses: ({ kind, real, step }) =>
      kind === "PodDisruptionBudget" &&
      real.code === 422 &&
      (real.causes.includes("FieldValueInvalid metadata.resourceVersion") ||
        JSON.stringify(step.body).includes("$patch")),
  },
  {
    text: "An empty list of scaling policies gets the default ones.",
    excuses: ({ real }) =>
      real.causes.includes("FieldValueRequired spec.behavior.scaleDown.policies"),
  },
  {
    text: "An empty `serviceName` is omitted. A PriorityClass counts its generations, and a `value` of 0 has a manager.",
    masks: (path, real) =>
      (path === "StatefulSet.spec.serviceName" && real === "") ||
      path === "PriorityClass.metadata.generation" ||
      (path.startsWith("PriorityClass.value of") && real === undefined),
  },
  {
    text: "An update of a claim may omit its class and, once it is bound, its volume name. A pending claim can grow.",
    excuses: ({ kind, real, skein }) =>
      kind === "PersistentVolumeClaim" &&
      skein.code === 200 &&
      real.causes.join() === "FieldValueForbidden spec",
  },
  {
    text: "A JSON patch cannot copy from a missing key. Kubernetes copies `null`.",
    excuses: ({ real, skein, step }) =>
      skein.code === 422 &&
      real.code !== 400 &&
      /"from"/.test(JSON.stringify(step.body)) &&
      skein.causes.length === 0,
  },
  {
    text: "A body may hold 200,000 values, 64 levels deep, and no key `__proto__`. An object may have 100 field managers. Of two equal keys the last counts, even with `fieldValidation=Strict`.",
  },
  {
    text: "Pods get no default tolerations or priority, and claims and volumes no protection finalizers.",
  },
  {
    text: "An unset field is omitted, where Kubernetes returns `null`, and an update that empties a list does not own it.",
    masks: (path, real, skein) =>
      skein === undefined && (real === null || /(Role\.rules|\.sources) of .*Update/.test(path)),
  },
  {
    text: "A malformed patch gets 400 or 422, where Kubernetes returns 500.",
    excuses: ({ real, skein }) => real.code === 500 && [400, 422].includes(skein.code),
  },
  {
    text: "Server-side apply follows `fieldValidation`. Kubernetes always fails on an unknown field.",
    excuses: ({ real, skein, step }) =>
      real.code === 500 &&
      skein.code < 500 &&
      /(Warn|Ignore).*misspelt/.test(step.suffix + JSON.stringify(step.body)),
  },
  {
    text: "A field manager always has a `time`, also after a scale or an apply that changed no value.",
  },
  {
    text: "Creating an invalid object under a name in use gets 409 instead of 422.",
    excuses: ({ step, real, skein }) =>
      step.method === "POST" && real.code === 422 && skein.code === 409,
  },
  {
    text: "An empty namespace and a Pod without a node are deleted at once, and returned as they were.",
    excuses: ({ step, found }) =>
      step.method === "DELETE" &&
      found.every((line) => /^(Namespace|Pod)\.metadata\.(deletion|generation)/.test(line)),
  },
  {
    text: "The revision annotations of Deployments and DaemonSets are there at once, and have no manager.",
    masks: (path) =>
      /^(Deployment|DaemonSet)\.metadata\.annotations($| of |\.deployment\.kubernetes|\.deprecated\.daemonset)/.test(
        path,
      ),
  },
  {
    text: "PUT creates only Leases. Kubernetes also allows that for Services, roles and bindings.",
    excuses: ({ kind, step, skein }) =>
      /Service$|Role/.test(kind) && step.method === "PUT" && skein.code === 404,
  },
  {
    text: "Services have IPv4 only, also headless ones without a selector.",
    excuses: ({ found }) =>
      found.every((line) =>
        /^Service\.spec\.ipFamil.* instead of "(IPv6|RequireDualStack)"/.test(line),
      ),
  },
  {
    text: "A dry run checks the range of node ports, and a failed update never keeps one allocated.",
    excuses: ({ real, skein }) =>
      real.code !== skein.code &&
      /^FieldValueInvalid spec\.ports\[\d\]\.nodePort$/.test(
        [...real.causes, ...skein.causes].join(),
      ),
  },
  {
    text: "A list item without a name is managed like any other. Kubernetes fails, or forgets all managers of the object.",
    excuses: ({ kind, real, skein, found }) =>
      kind === "ServiceAccount" &&
      (real.code === 500 || found.every((line) => / of .*(Update|Apply)/.test(line))) &&
      Object.keys(skein.values).some((path) => path.includes('[name=""]')),
  },
];
