/**
 * The disturbances of I37. Each one starts calls that have to wait, and holds them up until the bystanders have run.
 * A name consists of a family, a colon and a variant.
 */
import type { HostTime } from '../../../lib/core/base/time.ts';
import type { Snapshot } from '../../../lib/maps/api/transactions/views.ts';
import { type BystanderClient, type Counters, increment, ZERO } from './bystander-client.ts';
import { type Outage, type OutageKind, STALLED_SYNC_MS } from './outage.ts';

export interface Scene {
  readonly client: BystanderClient;
  /** The map of the disturbance, which half of the bystanders use too. */
  readonly map: Counters;
  readonly time: HostTime;
  readonly outage: Outage;
  /** The number of calls, or of the entries of an import. */
  readonly size: number;
  /** Resolves when the bystanders have ended or are certainly late. Idle callbacks then continue. */
  readonly released: Promise<void>;
  /** Records a call on healthy items, which must succeed. */
  readonly mustSucceed: (call: Promise<unknown>) => void;
  /** Records a call on unavailable items, which may fail. */
  readonly mustEnd: (call: Promise<unknown>) => void;
}

export interface Disturbance {
  readonly name: string;
  /** The outage that begins before the bystanders are first measured. */
  readonly outage?: OutageKind;
  /** True if that outage takes the majority of the intents' partition. */
  readonly hitsIntents?: boolean;
  /** The duration of an fsync on all nodes, if the disturbance needs slow disks. */
  readonly syncMs?: number;
  /** Starts the calls. The delay of the bystanders begins when it has returned or resolved. */
  readonly start: Start;
}

type Start = (scene: Scene) => Promise<void> | void;

/** The number of entries that `setMany` stores before it first reports its progress. */
const IMPORT_BATCH_COUNT = 1_024;
const IMPORT_COUNT = 6;
/** With this many items, some index entries of a backfill belong to the stalled disks. */
const BACKFILL_COUNT = 200;
/** The time that a slow callback spends between its read and its write. */
const CALLBACK_MS = 10;
const REFRESH_INTERVAL_MS = 500;
const UPDATE_INTERVAL_MS = 20;

const DURING_OUTAGE: Readonly<Record<string, Start>> = {
  gets: onUnavailableKeys(({ map }, key) => map.get(key)),
  sets: onUnavailableKeys(({ map }, key) => map.set(key, ZERO)),
  updates: onUnavailableKeys(({ map }, key) => map.update(key, increment)),
  'gets followed by updates': onUnavailableKeys(({ map }, key) =>
    Promise.allSettled([map.get(key), map.update(key, increment)]),
  ),
  'getMany followed by writes of its healthy keys': onUnavailableKeys((scene, key) => {
    const { map, mustSucceed } = scene;
    const healthy = newKey(scene);
    const reading = map.getMany([key, healthy]);
    mustSucceed(map.set(healthy, ZERO));
    return reading;
  }),
  'transactions on known keys': onUnavailableKeys((scene, key) =>
    scene.client.transaction(
      [
        [scene.map, key],
        [scene.map, newKey(scene)],
      ],
      ([one, other]) => [increment(one), increment(other)],
    ),
  ),
  'callback transactions': onUnavailableKeys(({ client, map }, key) =>
    client.transaction((tx) => tx.map(map).update(key, increment)),
  ),
  snapshots: onUnavailableKeys(({ client, map }, key) =>
    client.snapshot((view) => view.map(map).get(key)),
  ),
  // A listing reads every partition, so half as many of them keep the run short.
  listings: ({ map, size, mustEnd }) =>
    times(size / 2, () => mustEnd(map.page({ prefix: 'item' }))),
  'a set followed by snapshots': ({ client, map, size, mustEnd, mustSucceed }) => {
    mustEnd(map.set(client.unavailableKeys(map, 1)[0]!, ZERO));
    for (const key of client.healthyKeys(map, size))
      mustSucceed(client.snapshot((view) => view.map(map).get(key)));
  },
};

/** These transactions wait for the partition of the intents, although all of their items are healthy. */
const WITHOUT_INTENTS: Readonly<Record<string, Start>> = {
  'transactions on known keys': ({ client, map, size, mustEnd }) =>
    times(size, () => {
      const items = client.healthyKeys(map, 2).map((key) => [map, key] as const);
      mustEnd(client.transaction(items, (counters) => counters.map((one) => increment(one))));
    }),
  'callback transactions': ({ client, map, size, mustEnd }) =>
    times(size, () => {
      const keys = client.healthyKeys(map, 2);
      mustEnd(
        client.transaction((tx) =>
          Promise.all(keys.map((key) => tx.map(map).update(key, increment))),
        ),
      );
    }),
};

export const DISTURBANCES: readonly Disturbance[] = [
  ...(['frozen', 'split'] as const).flatMap((outage) =>
    Object.entries(WITHOUT_INTENTS).map(([calls, start]) => ({
      name: `intents: ${outage}, ${calls}`,
      outage,
      hitsIntents: true,
      start,
    })),
  ),
  ...(['frozen', 'split'] as const).flatMap((outage) =>
    Object.entries(DURING_OUTAGE).map(([calls, start]) => ({
      name: `${outage}: ${calls}`,
      outage,
      start,
    })),
  ),
  {
    name: 'import: one idle import',
    start: (scene) =>
      void startImport(scene, IMPORT_BATCH_COUNT + scene.size, () => scene.released),
  },
  {
    name: 'import: six idle imports',
    start: (scene) =>
      times(IMPORT_COUNT, () => startImport(scene, scene.size, () => scene.released)),
  },
  {
    name: 'import: an edit of a pending key',
    start: (scene) => {
      const keys = startImport(scene, IMPORT_BATCH_COUNT + scene.size, () => scene.released);
      scene.mustSucceed(scene.map.update(keys.at(-1)!, increment));
    },
  },
  {
    name: 'import: a shared progress recorder',
    start: (scene) => {
      const key = newKey(scene);
      const record = sharedService(async () => {
        await scene.client.transaction((tx) => tx.map(scene.map).update(key, increment));
        await scene.released;
      });
      times(IMPORT_COUNT, () => startImport(scene, scene.size, record));
    },
  },
  {
    name: 'hot key: slow transactions',
    start: (scene) => void startSlowTransactions(scene, () => null),
  },
  {
    name: 'hot key: callbacks await a background transaction',
    start: (scene) => {
      const { client, map, time, mustSucceed } = scene;
      const key = newKey(scene);
      let refreshed: Promise<unknown> | null = null;
      const ended = startSlowTransactions(scene, () => refreshed);
      const refresh = async (): Promise<void> => {
        await time.sleep(REFRESH_INTERVAL_MS);
        refreshed = client.transaction((tx) => tx.map(map).update(key, increment));
        await refreshed;
      };
      mustSucceed(repeatUntil(ended, refresh));
    },
  },
  {
    name: 'hot key: updates on slow disks',
    syncMs: 80,
    start: (scene) => {
      const { map, size, released, mustSucceed } = scene;
      const key = newKey(scene);
      times(size, () => mustSucceed(repeatUntil(released, () => map.update(key, increment))));
    },
  },
  {
    name: 'hot key: writes wait for a reservation',
    start: async (scene) => {
      const key = newKey(scene);
      await startRetry(scene, key, async () => {}).hasReserved;
      times(scene.size, () => scene.mustSucceed(scene.map.update(key, increment)));
    },
  },
  {
    name: 'hot key: a retry awaits a get behind an update',
    start: async (scene) => {
      const { map, time, size, mustSucceed } = scene;
      const key = newKey(scene);
      const get = sharedService(() => map.get(key));
      const update = (): void => mustSucceed(map.update(key, increment));
      const { hasReserved, ended } = startRetry(scene, key, async () => {
        await time.sleep(2 * UPDATE_INTERVAL_MS);
        await get();
      });
      await hasReserved;
      times(size, update);
      // Every further attempt must find a waiting update too.
      void repeatUntil(ended, () => time.sleep(UPDATE_INTERVAL_MS).then(update));
    },
  },
  ...(['transaction', 'snapshot'] as const).flatMap((kind): Disturbance[] => [
    {
      name: `backfill: queries in ${kind}s`,
      outage: 'stalled disks',
      start: async (scene) => {
        const { client, map, time, outage, size, mustSucceed } = scene;
        const keys = client.healthyKeys(map, BACKFILL_COUNT);
        await map.setMany(keys.map((key, rank) => [key, { count: 0, rank }]));
        const indexed = client.map(map.name, { indexes: { byRank: 'rank' } });
        const query = (view: Snapshot) => view.map(indexed).first({ index: 'byRank', equals: 0 });
        times(size, () =>
          mustSucceed(kind === 'snapshot' ? client.snapshot(query) : client.transaction(query)),
        );
        // Two stalled fsyncs in a row would exceed the timeout of the backfill's writes.
        void time.sleep(STALLED_SYNC_MS / 2).then(() => outage.end());
      },
    },
  ]),
  {
    name: 'idle: snapshots',
    start: ({ client, map, size, released, mustSucceed }) => {
      for (const key of client.healthyKeys(map, size))
        mustSucceed(
          client.snapshot((view) =>
            view
              .map(map)
              .get(key)
              .then(() => released),
          ),
        );
    },
  },
  {
    name: 'idle: transactions',
    start: ({ client, map, size, released, mustSucceed }) => {
      for (const key of client.healthyKeys(map, size))
        mustSucceed(
          client.transaction((tx) =>
            tx
              .map(map)
              .update(key, increment)
              .then(() => released),
          ),
        );
    },
  },
];

function onUnavailableKeys(call: (scene: Scene, key: string) => Promise<unknown>): Start {
  return (scene) => {
    for (const key of scene.client.unavailableKeys(scene.map, scene.size))
      scene.mustEnd(call(scene, key));
  };
}

/** Starts a `setMany` of new items, and returns their keys. */
function startImport(
  { client, map, mustSucceed }: Scene,
  count: number,
  onProgress: () => Promise<void>,
): string[] {
  const keys = client.healthyKeys(map, count);
  mustSucceed(
    map.setMany(
      keys.map((key) => [key, ZERO]),
      { onProgress },
    ),
  );
  return keys;
}

/** Starts transactions on one key, whose callbacks also await `shared`. The result resolves when all have ended. */
function startSlowTransactions(scene: Scene, shared: () => unknown): Promise<unknown> {
  const { client, map, time, size, mustSucceed } = scene;
  const key = newKey(scene);
  const calls = Array.from({ length: size }, () =>
    client.transaction(async (tx) => {
      const counter = await tx.map(map).get(key);
      await time.sleep(CALLBACK_MS);
      await shared();
      await tx.map(map).set(key, increment(counter));
    }),
  );
  for (const call of calls) mustSucceed(call);
  return Promise.allSettled(calls);
}

/**
 * Starts a transaction whose first attempt conflicts on `key`. A retry keeps its reservation of the key until the
 * bystanders have run, and also awaits `other`.
 */
function startRetry(
  { client, map, time, released, mustSucceed }: Scene,
  key: string,
  other: () => Promise<void>,
): { readonly hasReserved: Promise<unknown>; readonly ended: Promise<unknown> } {
  const conflict = sharedService(() => map.set(key, ZERO));
  const reserved = Promise.withResolvers<void>();
  let attemptCount = 0;
  const ended = client.transaction(async (tx) => {
    const counter = await tx.map(map).get(key);
    if (++attemptCount === 1) await conflict();
    else {
      reserved.resolve();
      // An idle holder would lose its reservation.
      const read = () =>
        time.sleep(CALLBACK_MS).then(() => tx.map(map).get(client.healthyKeys(map, 1)[0]!));
      await Promise.all([repeatUntil(released, read), other()]);
    }
    await tx.map(map).set(key, increment(counter));
  });
  mustSucceed(ended);
  return { hasReserved: Promise.race([reserved.promise, ended]), ended };
}

/**
 * Returns a function whose concurrent callers share one run of `work`, as with a batching loader. The work runs
 * outside their async context, so the client cannot tell that they wait for it.
 */
function sharedService<Result>(work: () => Promise<Result>): () => Promise<Result> {
  let request: () => void;
  let result: Promise<Result>;
  const listen = (): void => {
    result = new Promise<void>((resolve) => {
      request = resolve;
    }).then(() => {
      listen();
      return work();
    });
  };
  listen();
  return () => {
    request();
    return result;
  };
}

async function repeatUntil(end: Promise<unknown>, step: () => Promise<unknown>): Promise<void> {
  let isOver = false;
  const stop = (): void => {
    isOver = true;
  };
  end.then(stop, stop);
  while (!isOver) await step();
}

function newKey({ client, map }: Scene): string {
  return client.healthyKeys(map, 1)[0]!;
}

function times(count: number, action: () => unknown): void {
  for (let index = 0; index < count; index++) action();
}
