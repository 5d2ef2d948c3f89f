/** The process of one session. It opens a cluster and runs the steps that its parent requests. */
import { measureFailover } from './failover.ts';
import { measureFlush } from './flushes.ts';
import { measureHotKey } from './hot-key.ts';
import { DISK_DELAY_MS, FAULTY_NODE, type SessionSetup, type Step } from './phases.ts';
import { openSubject } from './subject.ts';
import { chartTimeline } from './timeline.ts';

const WINDOW_MS = 10_000;
const WARM_UP_MS = 3000;

process.on('disconnect', () => process.exit());
const subject = await openSubject(JSON.parse(process.argv[2]!) as SessionSetup);
const { cluster, setup, during, wait, settle } = subject;
const node = cluster.node(FAULTY_NODE);

const steps: Readonly<Record<Step | 'close', () => Promise<unknown>>> = {
  load: () => subject.load(setup.records),
  cold: () => during(() => wait(WINDOW_MS)),
  async steady() {
    await settle();
    await during(() => wait(WARM_UP_MS));
    return during(() => wait(WINDOW_MS));
  },
  down: () => during(() => node.kill().then(() => wait(WINDOW_MS))),
  restart: () => during(() => node.restart().then(() => wait(WINDOW_MS))),
  async join() {
    if (!node.isUp) await node.restart();
    await settle();
    return during(async () => (await cluster.plan().join('joined').commit()).done);
  },
  flush: () => measureFlush(subject, 0),
  slow: () => measureFlush(subject, DISK_DELAY_MS),
  hot: () => measureHotKey(subject),
  failover: () => measureFailover(subject),
  chart: () => chartTimeline(subject),
  // The session's data is discarded, so it does not need a clean shutdown.
  close: async () => {},
};
process.on('message', async ({ kind }: { readonly kind: keyof typeof steps }) => {
  process.send!((await steps[kind]()) ?? {});
});
process.send!('ready');
