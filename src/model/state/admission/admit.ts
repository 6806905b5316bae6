// Admission control: checks each command of a non-admin token against its namespaces and the
// policies.

import { type ServiceKey, splitServiceKey, type TaskId } from "../../../lib/index.ts";
import { findPrivilegedSettings, type ServiceSpec } from "../../spec/index.ts";
import { describeTemplateLimits } from "../../spec/templates/expand-template.ts";
import { findOversizedTemplates, resolveTemplatedName } from "../../spec/templates/resolve-name.ts";
import { mapStrings } from "../../spec/templates/swarm-templates.ts";
import { findAccountOfTask, writeGrantOf } from "../accounts/accounts.ts";
import { checkEscalation } from "../accounts/escalation.ts";
import {
  grantOf,
  type PodAuthority,
  parseAuthorToken,
  parsePodAuthor,
  parseSourceAuthor,
} from "../authority.ts";
import { findSourceGrant } from "../automation/source-grant.ts";
import type { Restore } from "../backups/restore-record.ts";
import { type ClusterState, serviceKeyOf, templateOf } from "../cluster-state.ts";
import { toServiceCommand } from "../fsm/apply-objects.ts";
import { rollBackService } from "../fsm/apply-rollback.ts";
import { withoutServices } from "../fsm/apply-services.ts";
import type { Command } from "../fsm/command.ts";
import { allocatePorts } from "../network/allocate-ports.ts";
import type { Observations } from "../observations.ts";
import { sameValue } from "../same-value.ts";
import {
  recordsWithSecret,
  storageWithSecret,
  storedValueUsers,
} from "../secrets/stored-value-references.ts";
import { type StoredValueName, storedValueKey } from "../secrets/stored-values.ts";
import { admitObject } from "./admit-object.ts";
import { newClaims } from "./owners.ts";
import {
  checkNamespace,
  checkOwnedCount,
  checkPrivileges,
  type Denial,
  forbidden,
  policies,
} from "./policies.ts";
import { type Resource, resourceKey } from "./resource.ts";
import { type Ownable, Tenant } from "./tenant.ts";

/**
 * Decides whether a token that is not an admin's may have a command applied. It runs when a request
 * arrives, when the command is proposed and when it is applied.
 */
export function admit(
  tenant: Tenant,
  command: Command,
  observations?: Observations,
): Denial | undefined {
  const { state } = tenant;
  const ingressPorts = ingressPortsOf(observations);
  const review = (spec: ServiceSpec, action: string) =>
    firstDenial(policies, (policy) => policy({ tenant, spec, action, ingressPorts }));
  switch (command.kind) {
    case "put_services":
      return (
        (command.endsRestore && checkRestore(tenant, command.endsRestore)) ??
        firstDenial(command.remove ?? [], (key) => checkService(tenant, key)) ??
        firstDenial(command.rerun ?? [], (key) => checkService(tenant, key)) ??
        firstDenial(command.values ?? [], (value) => checkValueChange(tenant, value)) ??
        checkTemplateSize(state, command.specs) ??
        firstDenial(
          allocatePorts(
            command.specs,
            command.remove ? withoutServices(state, command.remove) : state,
          ),
          (spec) =>
            review(spec, `submit ${serviceKeyOf(spec)}`) ??
            firstDenial(alteredRevisions(state, spec), (old) =>
              review(
                old,
                `change the labels that an earlier revision of ${serviceKeyOf(spec)} reads`,
              ),
            ),
        ) ??
        checkOwnedCount(
          tenant,
          newClaims(state, command.specs),
          command.specs.map(({ namespace }) => namespace),
        )
      );
    case "roll_back_service": {
      const { state: next, outcome } = rollBackService(state, command);
      const spec = outcome.kind === "accepted" && next.services.get(command.service)?.spec;
      return spec
        ? review(spec, `roll ${command.service} back`)
        : checkService(tenant, command.service);
    }
    case "put_object":
      return (
        admitObject(tenant, command) ??
        (command.spec && admit(tenant, toServiceCommand(command), observations))
      );
    case "edit_pod":
      return checkService(tenant, command.service) ?? checkPodEdit(state, command.taskId);
    case "delete_object":
      return admitObject(tenant, command);
    case "put_value":
    case "remove_value":
      return checkValueChange(tenant, command.value);
    case "remove_services":
      return firstDenial(command.services, (key) => checkService(tenant, key));
    case "remove_namespace":
      return checkNamespace(tenant, command.namespace) ?? checkQuotaKept(state, command.namespace);
    case "record_restore":
      return checkRestore(tenant, command.restore);
    case "drop_replaced_data":
      return checkStorage(tenant, command.volume);
    case "drop_restore_point":
      return checkNamespace(tenant, command.namespace);
    case "lock_volumes":
      return firstDenial(command.lock.volumes, (name) => checkStorage(tenant, name));
    case "update_volume_group":
      return firstDenial(state.volumeGroups?.get(command.group)?.volumes ?? [], (name) =>
        checkStorage(tenant, name),
      );
    case "release_owner":
      return checkOwner(tenant, command.resource) ?? checkReservationKept(state, command.resource);
    case "unprotect_storage":
    case "reset_storage":
    case "adopt_storage":
      return checkStorage(tenant, command.name);
    // These run a spec that was admitted before.
    case "scale_service":
    case "steer_service":
    case "steer_rollout":
    case "stop_task":
    case "delete_run":
    case "cancel_runs":
    case "trigger_job":
    case "suspend_schedule":
      return checkService(tenant, command.service);
    // A handler composes these itself, as steps of a request that its permission has checked.
    case "update_tasks":
    case "unlock_volumes":
    case "forget_volume":
    case "put_https":
    case "put_hosts":
    case "note_deed":
      return undefined;
    default:
      return forbidden(
        `Only an admin may submit the command ${command.kind}.`,
        "Use an admin token.",
      );
  }
}

/** {@link admit} for the token that a command was submitted with. Admins pass. */
export function admitToken(
  tokenId: string | undefined,
  command: Command,
  { state, observations }: { readonly state: ClusterState; readonly observations?: Observations },
): Denial | undefined {
  const grant = grantOf(state.tokens.get(tokenId ?? ""));
  if (grant === undefined || grant.role === "admin") return undefined;
  return admit(new Tenant(grant, state), command, observations);
}

/** {@link admit} for a pod. The API has checked the request against its roles. */
export function admitPod(
  { taskId }: PodAuthority,
  command: Command,
  { state, observations }: Parameters<typeof admitToken>[2],
): Denial | undefined {
  const task = state.tasks.get(taskId);
  const account = task && findAccountOfTask(state, task);
  if (account === undefined)
    return forbidden("The token has ended with its pod or its service account.");
  const denial = admit(new Tenant(writeGrantOf(account), state), command, observations);
  if (denial !== undefined || command.kind !== "put_object") return denial;
  const escalation = checkEscalation(state, account, command);
  return escalation === undefined ? undefined : forbidden(escalation);
}

/** {@link admit} for the token, pod or Git source behind a request. */
export function admitAuthor(
  author: string,
  command: Command,
  facts: Parameters<typeof admitToken>[2],
): Denial | undefined {
  const pod = parsePodAuthor(author);
  if (pod !== undefined) return admitPod(pod, command, facts);
  const source = parseSourceAuthor(author);
  if (source === undefined) return admitToken(parseAuthorToken(author), command, facts);
  const grant = findSourceGrant(facts.state, source.name);
  if (grant.role === "admin") return undefined;
  return admit(new Tenant(grant, facts.state), command, facts.observations);
}

function firstDenial<Item>(items: readonly Item[], check: (item: Item) => Denial | undefined) {
  return items
    .values()
    .map(check)
    .find((denial) => denial !== undefined);
}

function ingressPortsOf(observations: Observations | undefined): readonly number[] {
  const reports = [...(observations?.reports.values() ?? [])];
  const ports = new Set(reports.flatMap(({ httpPort, httpsPort }) => [httpPort, httpsPort]));
  return [...ports].filter((port) => port !== undefined);
}

/** Comes before the checks that expand templates. Kept revisions read the new labels too. */
function checkTemplateSize(state: ClusterState, specs: readonly ServiceSpec[]) {
  const revisions = specs.flatMap((spec) => {
    const service = state.services.get(serviceKeyOf(spec));
    if (service === undefined || sameValue(service.spec.labels, spec.labels)) return [];
    return [...service.templates.values()].map((template) => ({ ...spec, template }));
  });
  const oversized = findOversizedTemplates([...specs, ...revisions]);
  if (oversized === undefined) return undefined;
  return forbidden(
    `Evaluating the templates of this request exceeds ${describeTemplateLimits()}, at ${serviceKeyOf(oversized)}.`,
    "Use fewer templates, or shorter labels.",
  );
}

/**
 * The kept revisions whose templates mean something else under the new spec's labels. They run
 * without another request when a container restarts or the update fails.
 */
function alteredRevisions({ services }: ClusterState, spec: ServiceSpec): readonly ServiceSpec[] {
  const service = services.get(serviceKeyOf(spec));
  if (service === undefined) return [];
  return [...service.templates.values()].flatMap((template) => {
    const { mounts, hostname, environment, pod } = template;
    const expand = (labelled: ServiceSpec) =>
      mapStrings({ mounts, hostname, environment, pod }, (text) =>
        resolveTemplatedName(text, labelled),
      );
    const expanded = expand(spec);
    // `resolveName` leaves a template that it cannot predict as it is.
    const isUnpredictable =
      JSON.stringify(expanded).includes(".Labels") && !sameValue(service.spec.labels, spec.labels);
    if (!isUnpredictable && sameValue(expand(service.spec), expanded)) return [];
    return { ...spec, template };
  });
}

/** A privileged pod may act on its metadata, which it reads through the downward API. */
function checkPodEdit(state: ClusterState, id: TaskId) {
  const task = state.tasks.get(id);
  const spec = task && state.services.get(task.service)?.spec;
  if (task === undefined || spec === undefined) return undefined;
  const privileges = findPrivilegedSettings(spec, templateOf(state, task));
  return checkPrivileges(`edit a pod of ${task.service}`, privileges);
}

function checkService(tenant: Tenant, key: ServiceKey) {
  return checkNamespace(tenant, splitServiceKey(key).namespace);
}

export function checkOwner(tenant: Tenant, resource: Ownable) {
  return tenant.owns(resource) ? undefined : forbidden(tenant.describeForeign(resource));
}

/** A dump can hold commands, so loading one needs the right to exec into its database. */
export function checkRestore(tenant: Tenant, { data, databases, clients, migrations }: Restore) {
  return (
    firstDenial([...databases, ...clients, ...migrations], ({ key }) =>
      checkService(tenant, key),
    ) ??
    firstDenial(data, ({ volume, service, dump }) => {
      const spec = dump && service && tenant.state.services.get(service)?.spec;
      return (
        checkStorage(tenant, volume) ??
        (spec
          ? checkPrivileges(`load a dump into ${service}`, findPrivilegedSettings(spec))
          : undefined)
      );
    })
  );
}

/** `name` is a volume, a host path, or the key of a service for its anonymous volumes. */
function checkStorage(tenant: Tenant, name: string) {
  if (name.startsWith("/"))
    return forbidden(
      `${name} is a host path, which requires an admin token.`,
      "Use one, or name a volume.",
    );
  return name.includes("/")
    ? checkNamespace(tenant, name.slice(0, name.indexOf("/")))
    : checkOwner(tenant, { kind: "volume", name });
}

/** A new version rolls every service that uses the value, and is read by what they run. */
export function checkValueChange(tenant: Tenant, value: StoredValueName): Denial | undefined {
  const { state } = tenant;
  return (
    checkOwner(tenant, value) ??
    firstDenial(storageWithSecret(state, value), (user) =>
      forbidden(
        `The backups of ${user} use the ${storedValueKey(value)}.`,
        "Ask an admin to make this change.",
      ),
    ) ??
    checkForeignBackups(tenant, value) ??
    firstDenial(storedValueUsers(state).get(storedValueKey(value)) ?? [], ({ service }) => {
      if (!tenant.hasKey(service))
        return forbidden(
          tenant.describeLimit(
            `and a service in another namespace uses the ${storedValueKey(value)}`,
          ),
          "Ask an admin to make this change.",
        );
      const spec = value.kind === "login" ? undefined : state.services.get(service)?.spec;
      return spec && checkPrivileges(`change what ${service} reads`, findPrivilegedSettings(spec));
    })
  );
}

function checkForeignBackups(tenant: Tenant, value: StoredValueName) {
  const { state } = tenant;
  const owners = recordsWithSecret(state, value).flatMap(
    (name) => state.storage?.get(name)?.namespace ?? [],
  );
  if (owners.every((namespace) => tenant.has(namespace))) return undefined;
  return forbidden(
    tenant.describeLimit(`and the backups of another namespace use the ${storedValueKey(value)}`),
    "Ask an admin to make this change.",
  );
}

function checkReservationKept({ owners }: ClusterState, resource: Resource) {
  const record = owners?.get(resourceKey(resource));
  if (!record?.isExplicit || record.namespace !== null) return undefined;
  return forbidden(
    `Only an admin may release the reserved ${resourceKey(resource)}.`,
    "Use an admin token.",
  );
}

function checkQuotaKept({ quotas }: ClusterState, namespace: string) {
  if (!quotas.has(namespace)) return undefined;
  return forbidden(
    `Only an admin may remove ${namespace}, because that also removes its quota.`,
    "Ask an admin, or remove only its services.",
  );
}
