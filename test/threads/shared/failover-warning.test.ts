/** A process that cannot fail over warns its application, even if it makes no requests. */
import path from 'node:path';
import { Cluster } from '../../../lib/index.ts';
import { within } from '../../helpers/runner/ask-until.ts';
import { nextWarning } from '../../helpers/runner/next-warning.ts';
import test from '../../helpers/runner/serial.ts';
import { SharedProcess, sharedOptions } from '../../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

test('failover: an idle client process emits a warning while there is no host [slow]', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const host = await SharedProcess.start(t, { dataDir });
  await using _client = await Cluster.open({ ...sharedOptions, dataDir, host: false });
  const warned = nextWarning(/Finding a new host/);
  await host.kill();
  const [warning] = await within(warned, () => 'no warning was emitted');
  t.like(warning, { code: 'RINGLET_BACKGROUND_FAILING' });
  t.regex(warning.message, /has no host process/);
});
