/** The manual's recipes for sequential IDs and for resuming a watch, and a client that uses them. */
import type { ClusterMap, MapStore } from '../../../lib/index.ts';
import { statementsOf } from './page-statements.ts';

export interface Chat {
  readonly messages: ClusterMap<string, readonly [string, number]>;
  send(room: string, text: string): Promise<number>;
  messagesAfter(room: string, lastId: number): AsyncIterable<{ readonly id: number }>;
}

const runSender = statementsOf('docs/maps.md', 'Sequential IDs');
const runFollower = statementsOf('docs/maps.md', 'Resume a watch');

export async function openChat(cluster: Pick<MapStore, 'map' | 'transaction'>): Promise<Chat> {
  const sender = await runSender({ cluster }, 'const lastIds', 'const messages', 'function send');
  return runFollower<Chat>(sender, 'const messages', 'async function* messagesAfter');
}

interface FollowOptions {
  readonly lastId: number;
  readonly endId: number;
  /** The number of messages after which the client disconnects and resumes. */
  readonly perWatch: number;
  /** Handles the error of a watch, after which the client resumes. By default, the error is thrown. */
  readonly onError?: (error: unknown) => Promise<void>;
}

/** Returns the IDs that a client receives in the room `general`, until it has reached `endId`. */
export async function followMessages(
  chat: Chat,
  { lastId, endId, perWatch, onError = (error) => Promise.reject(error) }: FollowOptions,
): Promise<number[]> {
  const ids: number[] = [];
  const watch = async () => {
    for await (const { id } of chat.messagesAfter('general', ids.at(-1) ?? lastId))
      if (ids.push(id) % perWatch === 0 || id >= endId) break;
  };
  while ((ids.at(-1) ?? lastId) < endId) await watch().catch(onError);
  return ids;
}
