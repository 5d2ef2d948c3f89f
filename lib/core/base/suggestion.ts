/**
 * "Did you mean" for unknown options, flags and commands. A name matches a known one if it has the
 * same words in another order, is another library's name for it, is a misspelling, or is a part of it.
 */

/**
 * Ringlet's names, each with the names that other libraries and tools use for the same thing. Case
 * and separators are ignored. If a name has several matches, the first one that is valid wins.
 */
const otherNames: Readonly<Record<string, string>> = {
  // Cluster, map and request options
  dataDir: 'path directory location filename storage dbPath folder',
  nodes: 'nodeCount members servers clusterSize size',
  threads: 'workers workerCount threadCount poolSize',
  partitions: 'shards vnodes numTokens ringSize',
  replication: 'consistency consistencyLevel replicationFactor replicas quorum rf',
  n: 'replicationFactor replicas copies',
  r: 'readQuorum',
  w: 'writeQuorum writeConcern',
  copy: 'consistency consistentRead readPreference',
  durability: 'fsync sync synchronous appendfsync inMemory memory persistence',
  memoryBytesMax: 'memoryBudget memoryLimit maxMemory',
  create: 'createIfMissing fileMustExist',
  flushOnClose: 'flush quickClose fastShutdown avoidFlushDuringShutdown',
  keepExpiry: 'keepTtl',
  flush: 'flushOnClose quick',
  requestTimeoutMs: 'timeout commandTimeout',
  lockTimeoutMs: 'busyTimeout',
  timeoutMs: 'timeout deadline expireInSeconds',
  ttlMs: 'ttl ex px maxAge expiresIn expire expiry',
  expiresMs: 'expiresAt expireAt',
  codec: 'encoding valueEncoding serializer serialize',
  keyType: 'keyEncoding keyCodec keys',
  indexes: 'indices secondaryIndexes gsi',
  ifVersion: 'cas etag ifMatch version expectedVersion',
  signal: 'abortSignal',
  cursor: 'after startAfter exclusiveStartKey lastEvaluatedKey pageToken nextToken offset page',
  gt: 'cursor after startAfter exclusiveStartKey offset',
  gte: 'start from min',
  lt: 'end before',
  lte: 'to max',
  limit: 'take count pageSize',
  reverse: 'desc descending order scanIndexForward',
  prefix: 'startsWith beginsWith match',
  equals: 'eq where',
  // Fault options, with the names that `ringlet try` gives to the faults
  throttled: 'throttling',
  indexLagMs: 'lateIndexes',
  tableLagMs: 'slowTables',
  expiryLagMs: 'lateExpiry',
  latencyMs: 'slowLinks',
  killed: 'deadNode',
  // Job options
  attemptsMax: 'attempts retries retryLimit maxRetries maxTries',
  retryMs: 'backoff backoffMs retryDelay retryBackoff',
  retryMsMax: 'maxDelay maxBackoff retryDelayMax',
  retryJitter: 'jitter',
  replace: 'debounce deduplication',
  dueMs: 'runAt startAfter scheduledAt at when',
  delayMs: 'delay',
  id: 'jobId jobKey',
  key: 'singletonKey group groupId',
  keepMs: 'removeOnComplete retention retentionSeconds',
  leaseMs: 'lockDuration visibilityTimeout stalledInterval',
  runningMax: 'concurrency globalConcurrency',
  rateMax: 'limiter rateLimit',
  concurrency: 'teamSize parallelism',
  cron: 'pattern schedule',
  everyMs: 'every interval',
  timeZone: 'tz',
  // Subcommands of the `ringlet` CLI
  move: 'migrate copy sync',
  start: 'repl shell cli console cluster',
  serve: 'server listen',
  bench: 'benchmark ycsb stress',
  backup: 'snapshot replicate',
  export: 'dump',
  import: 'load',
  inspect: 'check fsck status info verify',
  recover: 'repair',
  try: 'test chaos',
  tour: 'demo',
  sim: 'simulate',
  page: 'ui web dashboard gui',
  // REPL commands
  delete: 'del rm',
  keys: 'ls list scan',
  kill: 'stop crash',
  join: 'add',
  status: 'nodes info ps',
  verify: 'check',
  help: '? h man',
  quit: 'q',
  // Flags of the `ringlet` CLI
  '--page': '--ui --web --dashboard --gui',
  '--data': '--data-dir --db-path --dir --directory --path',
  '--memory': '--in-memory',
  '--memory-budget': '--max-memory --memory-limit',
  '--host': '--bind --address',
  '--replication': '--consistency --replication-factor --replicas --quorum',
  '--durability': '--fsync --sync',
  '--clients': '--concurrency --connections',
  '--target': '--rate --throughput',
  '--seconds': '--duration --time',
  '--out': '--output --report --html',
  '--follow': '--continuous --watch',
  '--keep': '--retention --retain',
  '--every': '--interval',
  '--yes': '--force',
};

/**
 * The longest name that gets a suggestion. Comparison time grows with the length, and no known name
 * is this long.
 */
const NAME_LENGTH_MAX = 64;

/**
 * Returns the sentence "Did you mean `x`?" for an error's advice, or an empty string if nothing
 * matches.
 */
export function suggestion(name: unknown, known: readonly string[]): string {
  if (typeof name !== 'string') return '';
  const match = intendedName(name, known);
  if (match === null) return '';
  // Other libraries often count in seconds, so renaming the option may not be enough.
  const unit = match.endsWith('Ms') && !/ms$/i.test(name) ? ' Its value is in milliseconds.' : '';
  return `Did you mean \`${match}\`?${unit}`;
}

/** Returns the known name that the user probably meant, or `null`. */
export function intendedName(name: string, known: readonly string[]): string | null {
  if (name.length > NAME_LENGTH_MAX) return null;
  return equivalentName(name, known) ?? nearestName(name, known) ?? containingName(name, known);
}

/**
 * Returns the known name that means the same as `name`, or `null`. Either both names consist of the
 * same words, or `name` is another library's term for the known name. This match is more reliable
 * than a similar spelling, so it is safe to search unrelated options for one.
 */
export function equivalentName(name: string, known: readonly string[]): string | null {
  if (name.length > NAME_LENGTH_MAX) return null;
  const words = sortedWords(name);
  const isOtherName = (ours: string): boolean =>
    known.includes(ours) &&
    otherNames[ours]!.split(' ').some((other) => sortedWords(other) === words);
  return (
    known.find((ours) => sortedWords(ours) === words) ??
    Object.keys(otherNames).find(isOtherName) ??
    null
  );
}

/**
 * Normalizes a name to its sorted words, so that `maxAttempts`, `attemptsMax` and `--max-attempts`
 * all become `attempts max`.
 */
function sortedWords(name: string): string {
  const words = name.match(/[A-Z]+(?![a-z])|[A-Z]?[a-z\d]+|[^\s_-]/g) ?? [];
  return words
    .map((word) => word.toLowerCase())
    .sort()
    .join(' ');
}

/** Returns the first known name that contains `name`. For example, `lock` finds `lockTimeoutMs`. */
function containingName(name: string, known: readonly string[]): string | null {
  if (name.length < 3) return null;
  return known.find((other) => other.toLowerCase().includes(name.toLowerCase())) ?? null;
}

/**
 * Returns the most similar candidate within an edit distance of a third of the name's length, or
 * `null`.
 */
export function nearestName(name: string, candidates: readonly string[]): string | null {
  if (name.length > NAME_LENGTH_MAX) return null;
  let best: string | null = null;
  // The allowed edit distance stays below the name's length, because any two one-letter names are
  // at distance 1 without being similar.
  let bestDistance = Math.min(Math.max(2, Math.ceil(name.length / 3)), name.length - 1) + 1;
  for (const candidate of candidates) {
    const distance = editDistance(name.toLowerCase(), candidate.toLowerCase());
    // In a tie, an omitted letter is likelier than a wrong one: `sed` means `seed`, not `set`.
    const isOmission = candidate.length - name.length === distance;
    const winsTie = best !== null && distance === bestDistance && isOmission;
    if (distance < bestDistance || winsTie) [best, bestDistance] = [candidate, distance];
  }
  return best;
}

function editDistance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, index) => index);
  for (let i = 1; i <= a.length; i++) {
    const next = [i];
    for (let j = 1; j <= b.length; j++) {
      const replaced = row[j - 1]! + (a[i - 1] === b[j - 1] ? 0 : 1);
      next.push(Math.min(replaced, row[j]! + 1, next[j - 1]! + 1));
    }
    row = next;
  }
  return row[b.length]!;
}
