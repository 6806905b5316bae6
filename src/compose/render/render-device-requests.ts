import { omitEmpty } from "../../model/spec/diff/omit-defaults.ts";
import type { Json, TaskTemplate } from "../../model/spec/service-spec.ts";

/** Renders device requests and generic resources as keys of `deploy.resources.reservations`. */
export function renderDeviceRequests(template: TaskTemplate): Record<string, Json> {
  return omitEmpty({
    devices: template.deviceRequests?.map(({ capabilities, driver, count, ids, options }) =>
      omitEmpty({ capabilities, driver, count, device_ids: ids, options }),
    ),
    generic_resources: template.genericResources?.map(({ kind, count }) => ({
      discrete_resource_spec: { kind, value: count },
    })),
  });
}
