// Files that meet each default that 0.6 has changed.

const image = "skein-test/web:1";
/** Only its name shows a database. */
export const databaseImage = "skein-test/postgres:17";
/** The same directory on all hosts. */
const runs = { type: "bind", source: "/run/shared/runs", target: "/runs" };

function serve(port: number): readonly string[] {
  return ["sh", "-c", `echo ok >/www/index.html; httpd -f -p ${port} -h /www`];
}

/** Counts its runs in the file NAME, and exits when NAME.exit appears. */
function worker(name: string, status: number) {
  const script = `echo run >>${name}; until busybox rm ${name}.exit 2>&-; do sleep 1; done; exit ${status}`;
  return {
    image,
    init: true,
    working_dir: "/runs",
    command: ["sh", "-c", script],
    volumes: [runs],
  };
}

function route(name: string, keys: object) {
  return { image, "x-ingress": [{ host: `${name}.test`, port: 80, ...keys }] };
}

const database = { image: databaseImage, init: true, command: serve(5432) };
const password = { basic_auth: ["ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="] };

const shop = {
  services: {
    web: { image, ports: ["8080:80"], deploy: { replicas: 2 } },
    db: { ...database, ports: ["5432:5432"], volumes: ["data:/var/lib/postgresql/data"] },
    admin: { ...route("admin", { tls: "off", allow: ["192.0.2.0/24"] }), ports: ["8081:80"] },
    hidden: { image, ports: ["8082:80"], networks: ["inner"] },
    office: route("office", { tls: "off", allow: ["private"] }),
    login: route("login", password),
    strict: route("strict", { ...password, https_redirect: true }),
  },
  networks: { inner: { internal: true } },
  volumes: { data: {} },
};

const always = { image, restart: "always" };

const store = {
  services: {
    vpn: { ...always, cap_add: ["NET_ADMIN"] },
    uploads: { ...always, volumes: ["files:/files"], deploy: { replicas: 2 } },
    agent: { ...always, volumes: ["cache:/cache"], deploy: { mode: "global" } },
    reader: { ...always, volumes: ["pages:/pages:ro"] },
    writer: { ...always, volumes: ["share:/share"] },
  },
  volumes: { files: {}, pages: {}, share: { "x-shared": true }, cache: { external: true } },
};

const work = {
  services: {
    seed: worker("seed", 0),
    limited: { ...worker("limited", 3), restart: "on-failure:1" },
    load: {
      image,
      command: ["sh", "-c", "echo run >>/runs/load"],
      volumes: [runs],
      secrets: ["key"],
      deploy: { mode: "replicated-job" },
    },
  },
  secrets: { key: { external: true } },
};

const objects = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: site, namespace: kube}
spec:
  selector: {matchLabels: {app: site}}
  template:
    metadata: {labels: {app: site}}
    spec: {containers: [{name: main, image: "${image}"}, {name: cache, image: "${image}", command: ${JSON.stringify(serve(6379))}}]}
---
apiVersion: v1
kind: Service
metadata: {name: site, namespace: kube}
spec: {selector: {app: site}, ports: [{port: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: cache, namespace: kube}
spec: {type: LoadBalancer, selector: {app: site}, ports: [{port: 6379}]}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: site, namespace: kube}
spec: {minAvailable: 1, selector: {matchLabels: {app: site}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: site, namespace: kube}
spec:
  ingressClassName: blue
  rules: [{host: class.test, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: site, port: {number: 80}}}}]}}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: site, namespace: kube}
spec:
  parentRefs: [{name: edge}]
  hostnames: [gateway.test]
  rules: [{backendRefs: [{name: site, port: 80}]}]`;

/** The files for `up`, by name. */
export const files: Readonly<Record<string, string>> = {
  "shop.yaml": JSON.stringify({ name: "shop", ...shop }),
  "store.yaml": JSON.stringify({ name: "store", ...store }),
  "work.yaml": JSON.stringify({ name: "work", ...work }),
  "kube.yaml": objects,
};

/** The Compose file of the Git source `wiki`. */
export const sourceFile: string = JSON.stringify({
  name: "wiki",
  services: { db: { ...database, ports: ["5433:5432"] } },
});
