import { podResource } from "../pods/pod.ts";
import type { Resource } from "../resource.ts";
import { cronJobKind } from "./cron-job.ts";
import { daemonSetKind } from "./daemon-set.ts";
import { deploymentKind } from "./deployment.ts";
import { ImagePinner, type PinnerDeps } from "./image-pinner.ts";
import { jobKind } from "./job.ts";
import { replicaSetKind, replicationControllerKind } from "./replica-set.ts";
import { controllerRevisions } from "./revisions.ts";
import { statefulSetKind } from "./stateful-set.ts";
import { workloadResource } from "./workload-resource.ts";

export function workloadResources(deps: PinnerDeps): readonly Resource[] {
  const images = new ImagePinner(deps);
  return [
    podResource(images),
    workloadResource(replicationControllerKind, images),
    controllerRevisions,
    workloadResource(daemonSetKind, images),
    workloadResource(deploymentKind, images),
    workloadResource(replicaSetKind, images),
    workloadResource(statefulSetKind, images),
    workloadResource(cronJobKind, images),
    workloadResource(jobKind, images),
  ];
}
