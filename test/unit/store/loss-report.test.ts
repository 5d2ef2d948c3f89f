/** Tests that a store reports a loss on every open until its node has committed. */
import fs from 'node:fs';
import path from 'node:path';
import { lossOf, type StoreLoss } from '../../../lib/core/store/opening.ts';
import {
  type NodeStore,
  type NodeStoreOptions,
  openNodeStore,
} from '../../../workers/storage/store/open-store.ts';
import test from '../../helpers/runner/serial.ts';
import {
  bytesOf,
  keyOf,
  partitionId,
  storeOptions,
  temporaryFolder,
  untilDurable,
} from '../../helpers/store/store-fixture.ts';

interface Scenario {
  readonly written?: Partial<NodeStoreOptions>;
  readonly opened?: Partial<NodeStoreOptions>;
  readonly damage?: (file: string) => void;
  readonly loss?: StoreLoss;
}

const removeMark = (file: string) => fs.rmSync(`${file}.mark`);
const afterReboot = { bootId: 'boot-2' };

const scenarios: Record<string, Scenario> = {
  'a missing high-water mark': { damage: removeMark },
  'an accepted loss without peers': { damage: removeMark, opened: { hasPeers: false } },
  'a power loss with normal durability': {
    written: { durability: 'normal' },
    opened: afterReboot,
    loss: 'latest',
  },
  'a power loss after early acknowledgments': { opened: afterReboot, loss: 'copies' },
  'a missing file': { damage: (file) => fs.rmSync(file) },
  'a wiped store': {
    damage: (file) => {
      fs.rmSync(path.dirname(file), { recursive: true });
      fs.mkdirSync(path.dirname(file));
    },
  },
  'an unrecognizable file without a high-water mark': {
    damage: (file) => {
      removeMark(file);
      fs.writeFileSync(file, 'not a store');
    },
  },
};

async function commitAndCrash(store: NodeStore): Promise<void> {
  store.put(partitionId(0), keyOf('key'), bytesOf('value'));
  store.commit();
  await untilDurable(store);
  store.discard();
}

for (const [title, { written, opened, damage, loss = 'promises' }] of Object.entries(scenarios)) {
  test(`${title} is reported until the first commit`, async (t) => {
    const file = path.join(temporaryFolder(t), 'a.db');
    const first = openNodeStore(storeOptions(file, written));
    if (loss === 'copies') first.allowLoss();
    await commitAndCrash(first);
    damage?.(file);
    const options = storeOptions(file, {
      ...opened,
      retainsReport: (report) => lossOf(report, false) !== 'nothing',
    });
    for (const end of ['discard', 'close', 'commit'] as const) {
      const store = openNodeStore(options);
      t.is(lossOf(store.openReport, false), loss, `before the ${end}`);
      if (end === 'commit') await commitAndCrash(store);
      else store[end]();
    }
    const store = openNodeStore(options);
    t.is(store.openReport.status, 'recovered');
    store.discard();
  });
}
