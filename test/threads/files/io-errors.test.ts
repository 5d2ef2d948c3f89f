/** Tests that failed system calls, including those of SQLite, are not mistaken for corruption. */
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import {
  canInjectIoFaults,
  IO_FAULTS_PREREQUISITE,
  IoFaults,
} from '../../helpers/disks/io-faults.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const ioTest = needing(IO_FAULTS_PREREQUISITE, canInjectIoFaults(), test);
const program = path.join(import.meta.dirname, '../../helpers/disks/io-scenarios.ts');

for (const [scenario, title] of Object.entries({
  everyRead: 'a store loses nothing, whichever read fails while it opens, serves or closes',
  badBlocks: 'bad blocks in the logs and the mark cost only the commits in those blocks',
  outage: 'all nodes return by themselves after read errors while opening or serving',
  singleError: 'reads wait for the only node while it restarts after a read error',
  clusterFile: 'an unreadable cluster.json is restored from its spare',
  clusterFileOfNode: "an unreadable cluster.json does not keep its directory's node down",
  fullDisk: 'a cluster that opens on a full disk serves reads, and writes once it has space',
})) {
  ioTest(title, async (t) => {
    const env = { ...process.env, ...IoFaults.create(temporaryFolder(t)).env };
    const parameters = [program, scenario, fs.realpathSync(temporaryFolder(t))];
    await t.notThrowsAsync(
      promisify(execFile)(process.execPath, parameters, { env, timeout: 120_000 }),
    );
  });
}
