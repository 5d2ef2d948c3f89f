/** Runs the map conformance suite in a client process of a shared data directory. */
import { Cluster } from '../../lib/index.ts';
import { SharedProcess } from '../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../helpers/store/store-fixture.ts';
import { traitsOf } from './exceptions.ts';
import { clusterOptions } from './suite/fixture.ts';
import { openSuite } from './suite/open-suite.ts';

const endings: (() => unknown)[] = [];
const file = { teardown: (work: () => unknown) => void endings.unshift(work) };
const options = { ...clusterOptions, shared: true, dataDir: temporaryFolder(file) };
await SharedProcess.start(file, options);
const open = () => Cluster.open({ ...options, host: false });

openSuite({
  traits: traitsOf.guest,
  one: await open(),
  other: await open(),
  openSpare: open,
  async end() {
    for (const work of endings) await work();
  },
});
