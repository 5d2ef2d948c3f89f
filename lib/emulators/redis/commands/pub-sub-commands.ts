/** The Redis pub/sub commands, such as `SUBSCRIBE` and `PUBLISH`. */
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
 * Defines a subscribe command. It waits for the client's earlier commands, which may publish. It
 * then replies synchronously, so no message can overtake its reply.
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
 * Defines a publish command. The command waits for the client's earlier commands, so that a
 * subscriber can read their writes when the message arrives. Publishing counts as a write, so the
 * `lostAnswers` fault applies.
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
