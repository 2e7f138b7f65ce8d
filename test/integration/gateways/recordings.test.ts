/** Checks that the recordings are current, and what the control planes reported. It needs neither Go nor Envoy. */
import { expect, test } from 'vitest';
import {
  computeDigest,
  type Resource,
  ROUTE_RECIPES,
  readObjects,
  readRecipe,
  readRecording,
  SCENARIOS,
  type ScenarioName,
} from './scenarios.ts';

test.each(Object.keys(SCENARIOS) as ScenarioName[])(
  '%s was recorded from the current files',
  (name) => {
    const advice = 'a manifest, guide or recipe has changed: run npm run record:gateways';
    expect(readRecording(name).inputDigest, advice).toBe(computeDigest(SCENARIOS[name]()));
  },
);

test.each(['istio', 'envoy-gateway-patch'] as const)(
  "%s has its recipes' filters and items",
  (name) => {
    const patches = JSON.stringify(SCENARIOS[name]().files);
    for (const { filters, rateLimits } of Object.values(ROUTE_RECIPES).map(readRecipe))
      for (const part of [...filters, ...rateLimits])
        expect(patches).toContain(JSON.stringify(part));
  },
);

/** Returns the policies for which a condition is false, with its reason. */
function listFailures(name: ScenarioName): string[] {
  return Object.entries<Resource>(readRecording(name).statuses).flatMap(([policy, { ancestors }]) =>
    ancestors
      .flatMap(({ conditions }: Resource) => conditions)
      .filter(({ status }: Resource) => status !== 'True')
      .map(({ reason }: Resource) => `${policy}: ${reason}`),
  );
}

test('Envoy Gateway applies every policy except the one for the inactive naming scheme', () => {
  expect(listFailures('envoy-gateway-policies')).toEqual([]);
  expect(listFailures('envoy-gateway-list')).toEqual(['weir-listener-v2: ResourceNotFound']);
  expect(listFailures('envoy-gateway-patch')).toEqual(['weir-listener-v2: ResourceNotFound']);
  expect(listFailures('envoy-gateway-patch-v2')).toEqual(['weir-listener-v1: ResourceNotFound']);
});

test.each(['istio', 'istio-list', 'istio-tokens'] as const)(
  '%s: Istio drops no field of a patch',
  (name) => {
    const listFields = (value: unknown): string[] =>
      JSON.stringify(value).match(/"[\w@.]+":/g) ?? [];
    const recorded = new Set(listFields(readRecording(name)));
    const filter = SCENARIOS[name]()
      .files.flat()
      .find(({ kind }) => kind === 'EnvoyFilter');
    const patched = filter.spec.configPatches.flatMap(({ patch }: Resource) =>
      listFields(patch.value),
    );
    const dropped = new Set(patched.filter((field: string) => !recorded.has(field)));
    // This field has its default value, which is not serialized.
    expect([...dropped]).toEqual(['"failure_mode_deny":']);
  },
);

test("the PodMonitor selects the metrics port of Envoy Gateway's Weir pods", () => {
  const { metadata, spec } = readRecording('envoy-gateway-policies').Deployment.spec.template;
  const [{ spec: monitor }] = readObjects('monitoring/kubernetes/envoy-gateway-pod-monitors.yaml');
  expect(metadata.labels).toMatchObject(monitor.selector.matchLabels);
  expect(spec.containers[0].ports).toContainEqual(
    expect.objectContaining({ name: monitor.podMetricsEndpoints[0].port }),
  );
});
