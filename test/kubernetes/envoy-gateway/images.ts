/** Builds the images of Envoy Gateway's controller and proxy. */
import { dirname } from 'node:path';
import { buildProgramImage } from '../../shipped/program-image.ts';
import { buildFromLines, buildImageArchive, type ImagePrograms } from '../gateways/images.ts';

/** Returns the path of an archive with every image that the test runs. */
export function buildImages(controller: string, programs: ImagePrograms): Promise<string> {
  return buildImageArchive('envoy-gateway', programs, async (podman, base) => {
    const proxy = { program: programs.envoy, command: ['envoy'] };
    await buildProgramImage(podman, base, 'envoy:1', proxy);
    await buildFromLines(podman, 'localhost/envoy-gateway:1', dirname(controller), [
      'FROM scratch',
      'COPY envoy-gateway /usr/local/bin/',
      'ENV PATH=/usr/local/bin',
      'USER 65532:65532',
      'ENTRYPOINT ["/usr/local/bin/envoy-gateway"]',
    ]);
    return ['localhost/envoy:1', 'localhost/envoy-gateway:1'];
  });
}
