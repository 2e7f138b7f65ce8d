# Opens one pull request per ecosystem each week. Security updates are opened immediately.
version: 2
updates:
  - package-ecosystem: npm
    directories: [/, /tools, /tools/containers, /tools/mutation]
    schedule: { interval: weekly }
    groups:
      packages: { patterns: ["*"] }
  - package-ecosystem: github-actions
    directory: /
    schedule: { interval: weekly }
    groups:
      actions: { patterns: ["*"] }
  - package-ecosystem: docker
    directory: /
    schedule: { interval: weekly }
  - package-ecosystem: gomod
    directories: [/test/interop/control-plane, /test/interop/go-client, /test/kubernetes/programs]
    schedule: { interval: weekly }
    groups:
      modules: { patterns: ["*"] }
