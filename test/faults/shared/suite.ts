/**
 * Failover: several processes share a data directory, some of them from containers. In
 * each round, faults are injected into the host process while all processes write, and a new
 * process opens the directory. While a host is killed and replaced, one client process is blocked with
 * an item in its cache. After each round, the host changes another such item, and every process reads
 * the data back.
 */
import fs from 'node:fs';
import path from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { Cluster } from '../../../lib/index.ts';
import { LOCK_FILE } from '../../../workers/storage/directory/directory-names.ts';
import { SOCKET_FILE } from '../../../workers/storage/directory/socket-path.ts';
import { hasContainers } from '../../helpers/shared/containers.ts';
import { ListChecker, type Lists } from '../lists/list-checker.ts';
import type { Child } from '../supervisor/child.ts';
import type { Scenario, Suite } from '../supervisor/suite.ts';
import type { Supervisor } from '../supervisor/supervisor.ts';

/** The maximum time for which the processes write before a kill, and again after it. */
const LIFE_MS_MAX = 300;

/**
 * The maximum suspension, which is longer than a new process waits for signs of a live lock owner.
 */
const SUSPENDED_MS_MAX = 2500;

const SPLIT_BRAIN_POLL_MS = 50;

/** The name of the map whose items are never modified. */
const FILLED_MAP = 'filled';

/**
 * The faults that can hit the host process, in injection order. With `intrude`, the new process
 * first tries to open the directory exclusively.
 */
const allFaults = ['copy', 'suspend', 'delete socket', 'delete lock', 'intrude', 'kill'] as const;
type Fault = (typeof allFaults)[number];

interface Options {
  readonly processes: number;
  readonly containers: number;
  readonly items: number;
  readonly built?: boolean;
  readonly faults?: readonly Fault[];
}

export const suite: Suite<Options> = {
  workload: new URL('./workload.ts', import.meta.url),
  rounds: 100,
  flags: (command) =>
    command
      .option('--processes <count>', 'the number of processes outside containers', Number, 4)
      .option('--containers <count>', 'the number of containers', Number, hasContainers() ? 2 : 0)
      .option('--items <count>', 'the number of preloaded items', Number, 100_000)
      .option('--built', 'use the package from `npm run build`'),
  setUp,
};

async function setUp(run: Supervisor, options: Options): Promise<Scenario> {
  const { dataDir, random, report } = run;
  const { processes, containers, items, built = false } = options;
  const lists = new ListChecker();
  const allBut = (...excluded: (Child | null)[]) =>
    run.children.filter((child) => !excluded.includes(child));
  /** The processes of the round, including one that is being killed. */
  let watched: Child[] = [];
  let isBlocked = false;
  let survivingHost: Child | null = null;

  async function block(client: Child, key: string): Promise<void> {
    client.send(`block ${key}`);
    await run.until(() => isBlocked, `${client.name} to cache an item`);
  }

  async function unblock(writer: Child, key: string): Promise<void> {
    await writer.ask(`signal ${key}`);
    await run.until(() => !isBlocked, 'the blocked client to read its cached item');
  }

  /** A new process replaces the host or, if the host survives the faults, a client process. */
  async function inject(round: string, faults: readonly Fault[]): Promise<void> {
    const host = await run.findHost();
    report.trace(`the host is ${host.name}${host.isContained ? ', in a container' : ''}`);
    const client = random.pick(allBut(host));
    const [victim, blocked] = faults.includes('kill') ? [host, client] : [client, null];
    survivingHost = victim === host ? null : host;
    const newcomer = await run.spawn({ dataDir, built }, victim.isContained);
    watched = run.children;
    if (blocked !== null) await block(blocked, round);
    await run.askAll(`go ${round}`, allBut(blocked, newcomer));
    await run.runUpTo(LIFE_MS_MAX);

    const remove = (name: string) => fs.rmSync(path.join(dataDir, name), { force: true });
    if (faults.includes('copy')) await host.ask('copy');
    if (faults.includes('suspend')) host.signal('SIGSTOP');
    if (faults.includes('delete socket')) remove(SOCKET_FILE);
    if (faults.includes('delete lock')) remove(LOCK_FILE);
    if (faults.includes('intrude')) await newcomer.ask('intrude');
    const opened = newcomer.ask('open');
    opened.catch(() => {});
    if (faults.includes('suspend')) await run.runUpTo(SUSPENDED_MS_MAX);
    const killed = victim.stop('kill');
    survivingHost?.signal('SIGCONT');

    const killedMs = performance.now();
    const probe = async (child: Child) => {
      await child.ask(`get ${FILLED_MAP} ${random.int(items)}`);
      return performance.now() - killedMs;
    };
    const times = await Promise.all(allBut(blocked, newcomer).map(probe));
    const event = victim === host ? 'a host kill' : 'other faults';
    report.time(`first response after ${event}`, Math.min(...times));
    report.time(`last response after ${event}`, Math.max(...times));
    await Promise.all([killed, opened]);
    newcomer.send(`go ${round}`);
    if (blocked !== null) await unblock(newcomer, round);
    blocked?.send(`go ${round}`);
    await run.runUpTo(LIFE_MS_MAX);
  }

  async function checkLists(round: number): Promise<void> {
    const found = await run.askAll<Lists>(`read r${round}`);
    if (found.some((one) => !isDeepStrictEqual(one, found[0]))) {
      report.fail(`the processes read different lists for round ${round}`);
    }
    report.fail(lists.check(`r${round}.`, found[0]!));
  }

  function checkSplitBrain(): void {
    const isHost = (child: Child) => child.hasStoreIn(dataDir);
    // The filter runs twice, because a host may exit and its successor start during the first pass.
    const hosts = watched.filter(isHost).filter(isHost);
    if (hosts.length < 2) return;
    report.fail(`split brain: ${hosts.map(({ name }) => name).join(' and ')} run the nodes`);
    watched = [];
  }

  await using cluster = await Cluster.open({ dataDir });
  const entries = Array.from({ length: items }, (_, index) => [`${index}`, index] as const);
  await cluster.map<number>(FILLED_MAP).setMany(entries);
  await cluster.close();
  const start = async (index: number) =>
    (await run.spawn({ dataDir, built }, index >= processes)).ask('open');
  await Promise.all(Array.from({ length: processes + containers }, (_, index) => start(index)));
  run.resources.use(setInterval(checkSplitBrain, SPLIT_BRAIN_POLL_MS));

  return {
    faults(round) {
      // The first round always kills the host, so that even a short run includes a failover.
      const isDrawn = (fault: Fault) => random.int(2) === 0 || (round === 0 && fault === 'kill');
      const drawn = options.faults ?? allFaults.filter(isDrawn);
      const faults: readonly Fault[] = drawn.length > 0 ? drawn : ['kill'];
      return { name: faults.join(', '), inject: () => inject(`r${round}`, faults) };
    },
    checker: {
      onEntry({ text }) {
        if (text === 'blocked' || text === 'unblocked') isBlocked = text === 'blocked';
        else lists.note(text);
      },
      async afterRound(round) {
        await run.askAll('pause');
        // The client normally continues before its lease expires, so only the stamp file can tell
        // it that its cached item is stale.
        const host = await run.findHost();
        await block(random.pick(allBut(host)), `r${round}-idle`);
        await unblock(host, `r${round}-idle`);
        await checkLists(round);
        if (survivingHost !== null && survivingHost !== (await run.findHost())) {
          report.fail(`a failover replaced the host ${survivingHost.name}, which is still alive`);
        }
      },
      async afterLastRound(rounds) {
        for (const round of rounds) await checkLists(round);
        report.count('acknowledged writes', lists.storedCount);
        report.count('in-doubt writes', lists.unknownCount);
      },
    },
  };
}
