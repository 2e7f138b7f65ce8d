import { hash } from 'node:crypto';
import { BaseSequencer, type TestSpecification } from 'vitest/node';

/**
 * Shuffles the files within each suite, with TEST_ORDER as the seed. Vitest's own shuffle mixes the suites. Each change of
 * suite restarts a worker, which hides what its files left behind.
 */
export class ShuffledOrder extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const buildKey = ({ project, moduleId }: TestSpecification): string => {
      const path = moduleId.slice(project.config.root.length);
      return `${project.name} ${hash('sha1', `${process.env['TEST_ORDER']} ${path}`)}`;
    };
    return files.toSorted((a, b) => (buildKey(a) < buildKey(b) ? -1 : 1));
  }
}
