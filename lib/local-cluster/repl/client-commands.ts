/** The REPL commands that set the location and the quorums of the session's requests. */
import { show } from '../../core/base/check.ts';
import { currentQuorums, resolveReplication } from '../../core/config/replication.ts';
import { InputError } from '../../terminal/exit.ts';
import { parseSettings } from '../../terminal/settings.ts';
import type { Quorums, ReplCommands, ReplTarget } from './command.ts';
import type { Selection } from './selection.ts';

const QUORUM_NAMES: readonly string[] = ['n', 'r', 'w', 'pr', 'pw', 'dw', 'strict', 'local'];

export const MAP_QUORUM_PROBLEM =
  'A map always reads and writes a majority of its replicas, so it has no quorums to set.';

/** Creates the commands `location` and `quorum`. */
export function clientCommands(target: ReplTarget, selection: Selection): ReplCommands {
  return {
    location: {
      usage: '[ZONE|NODE|none]',
      about:
        'show or set where your requests come from; they reach only the nodes that this zone or node reaches',
      async run(name) {
        if (name !== undefined) selection.configure({ location: name === 'none' ? null : name });
        const { location } = selection.settings;
        return { text: [`location ${location ?? 'none'}`], result: { location } };
      },
    },
    quorum: {
      usage: '[r=NUMBER] [w=NUMBER] [local=true]',
      about:
        'show or set the quorums of your requests to buckets, including pr, pw, dw, strict and the n that the application uses; `quorum default` resets them',
      async run(text) {
        if (selection.collection.kind === 'map') {
          throw new InputError(
            `${MAP_QUORUM_PROBLEM} Switch to a bucket with \`use bucket NAME\`.`,
          );
        }
        if (text === 'default') selection.configure({ quorums: {} });
        else if (text !== undefined) {
          selection.configure({
            quorums: { ...selection.settings.quorums, ...parseQuorums(text) },
          });
        }
        const { members } = target.ring();
        const quorums = resolveReplication(selection.settings.quorums, target.replication, members);
        const result = currentQuorums(quorums, members);
        // Settings that have no effect are omitted.
        const shown = Object.entries(result).filter(([name, value]) =>
          name === 'dw' ? value !== result.w : Boolean(value),
        );
        return { text: [shown.map((pair) => pair.join('=')).join(' ')], result };
      },
    },
  };
}

/** Parses the settings of `quorum`. The bucket validates their values. */
function parseQuorums(text: string): Quorums {
  const lower = text.toLowerCase();
  const isValid = (word: string) => QUORUM_NAMES.includes(/^(\w+)=./.exec(word)?.[1] ?? '');
  const invalid = lower.split(/\s+/).find((word) => !isValid(word));
  if (invalid === undefined) return parseSettings(lower);
  throw new InputError(
    `Invalid quorum setting ${show(invalid)}. Set any of ${QUORUM_NAMES.join(', ')}, as in \`quorum r=1 w=1\`.`,
  );
}
