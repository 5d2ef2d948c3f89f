/** Reads and writes a map in every way, and checks nothing itself. Only a bug in Ringlet can fail it. */
import { defineWorkload } from 'ringlet/bench';

interface Card {
  readonly color: number;
  readonly serial: number;
}

const KEY_COUNT = 12;
let serial = 0;

type Random = { int(count: number): number };
const keyOf = (random: Random) => `card-${random.int(KEY_COUNT)}`;
const cardOf = (random: Random): Card => ({ color: random.int(2), serial: ++serial });

export default defineWorkload({
  setup: ({ cluster }) => ({
    cluster,
    cards: cluster.map<Card>('cards', { indexes: { byColor: 'color' } }),
    plain: cluster.map<Card>('plain'),
  }),
  operations: {
    write: {
      async run({ state: { cluster, cards, plain }, random }) {
        const map = random.int(2) === 0 ? cards : plain;
        const [key, other] = [keyOf(random), `${keyOf(random)}-twin`];
        const writes = [
          () => map.set(key, cardOf(random)),
          () => map.set(key, cardOf(random), { ttlMs: 1 + random.int(200) }),
          () => map.delete(key),
          () => map.update(key, () => cardOf(random)),
          () => map.setMany([key, other].map((one) => [one, cardOf(random)])),
          () =>
            cluster.transaction(async (tx) => {
              await tx.map(map).set(other, (await tx.map(map).get(key)) ?? cardOf(random));
              await tx.map(map).set(key, cardOf(random));
            }),
        ];
        await writes[random.int(writes.length)]!();
      },
    },
    read: {
      weight: 3,
      async run({ state: { cards, plain }, random }) {
        const map = random.int(2) === 0 ? cards : plain;
        const key = keyOf(random);
        const reverse = random.int(2) === 0;
        const reads = [
          () => map.get(key),
          () => map.getMany([key, `${key}-twin`, keyOf(random)]),
          () => map.count({ gte: key }),
          () => Array.fromAsync(map.entries({ reverse })),
          () => Array.fromAsync(map.keys({ lt: key, reverse, offset: random.int(3), limit: 4 })),
          () => Array.fromAsync(cards.values({ index: 'byColor', equals: random.int(2) })),
          async () => {
            const { cursor } = await map.page({ limit: 3, reverse });
            await map.page({ limit: 30, reverse, cursor });
          },
        ];
        await reads[random.int(reads.length)]!();
      },
    },
  },
});
