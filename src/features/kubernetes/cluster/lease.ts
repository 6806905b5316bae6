import type { ILease } from "kubernetes-models/coordination.k8s.io/v1/Lease";
import { ageColumn, nameColumn } from "../columns.ts";
import type { Resource } from "../resource.ts";

/** A document with compare-and-swap. Its clients decide when it has expired. */
export const leaseResource: Resource<ILease> = {
  group: "coordination.k8s.io",
  version: "v1",
  kind: "Lease",
  plural: "leases",
  isNamespaced: true,
  columns: [
    nameColumn,
    { name: "Holder", cell: ({ spec }) => spec?.holderIdentity ?? "" },
    ageColumn,
  ],
  stored: {
    isLock: true,
    validate({ spec: { leaseDurationSeconds = 1, leaseTransitions = 0 } = {} }, { findings }) {
      if (leaseDurationSeconds < 1)
        findings.invalid("spec.leaseDurationSeconds", leaseDurationSeconds, "use 1 or more");
      if (leaseTransitions < 0)
        findings.invalid("spec.leaseTransitions", leaseTransitions, "use 0 or more");
    },
  },
};
