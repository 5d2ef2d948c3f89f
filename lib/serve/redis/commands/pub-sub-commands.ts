/** `SUBSCRIBE`, `PUBLISH` and their kin. */
import type { Kind } from '../pub-sub.ts';
import {
  type CommandTable,
  NO_KEYS,
  onConnection,
  onDatabase,
  subcommands,
  writing,
} from './command.ts';

const textOf = (bytes: Buffer) => bytes.toString('latin1');

/**
 * These wait for the commands that the client has sent before, which may publish something. Their replies are known at
 * once, so no message comes before them.
 */
const subscribe = (kind: Kind) =>
  onDatabase(-2, ([, ...names], { client: { pubSub, subscriber } }) =>
    pubSub.subscribe(kind, subscriber, names.map(textOf)),
  );

const unsubscribe = (kind: Kind) =>
  onDatabase(-1, ([, ...names], { client: { pubSub, subscriber } }) =>
    pubSub.unsubscribe(kind, subscriber, names.map(textOf)),
  );

/**
 * It waits for the commands that the client has sent before: subscribers may look at what they wrote. Like a write it has
 * an effect, so its answer can get lost.
 */
const publish = (kind: '' | 's') =>
  writing(
    3,
    ([, channel, content], { snapshot }) =>
      snapshot.publish({ kind, channel: textOf(channel!), content: content! }),
    { keys: NO_KEYS, reachesBeyondKeys: true },
  );

const listNames = (kind: Kind) =>
  onConnection(-2, ([, , pattern], { pubSub }) =>
    pubSub.names(kind, pattern && textOf(pattern)).map((name) => Buffer.from(name, 'latin1')),
  );

const countSubscribers = (kind: Kind) =>
  onConnection(-2, ([, , ...names], { pubSub }) =>
    names.flatMap((name) => [name, pubSub.countOf(kind, textOf(name))]),
  );

export const pubSubCommands: CommandTable = {
  subscribe: subscribe(''),
  psubscribe: subscribe('p'),
  ssubscribe: subscribe('s'),
  unsubscribe: unsubscribe(''),
  punsubscribe: unsubscribe('p'),
  sunsubscribe: unsubscribe('s'),
  publish: publish(''),
  spublish: publish('s'),
  pubsub: subcommands('pubsub', {
    channels: listNames(''),
    shardchannels: listNames('s'),
    numsub: countSubscribers(''),
    shardnumsub: countSubscribers('s'),
    numpat: onConnection(2, (_, { pubSub }) => pubSub.names('p').length),
  }),
};
