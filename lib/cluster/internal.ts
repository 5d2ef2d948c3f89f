/**
 * The internals of clusters that tools use. Unlike `workers/internal.ts`, it loads no code for threads or files,
 * so the web UI can use it inside an application. Nothing here is a stable API.
 */
export { hostOf } from './cluster.ts';
export { RECENT_COUNT_MAX } from './events.ts';
export {
  describeFailedIndex,
  type FailedIndexReport,
  failedIndexesIn,
  readFailedIndexes,
} from './failed-indexes.ts';
export { conclusionsOf } from './history/conclusions.ts';
export { storedSiblings } from './history/conflicts.ts';
export { describeSpans, faultSpansOf, faultsDuring } from './history/fault-spans.ts';
export { faultsHitBy } from './history/obstacles.ts';
export { type KeyHistory, type PastRequest, RequestHistory } from './history/request-history.ts';
export { describePath, describeResult, labelOf } from './history/request-text.ts';
export { isAcknowledged, missedWriteOf, mustSee } from './history/versions.ts';
export { beginsFullExport, isBlank, problemOfLine } from './import-line.ts';
export {
  type InspectedKey,
  inspectKey,
  type KeyHolder,
  type KeyReport,
  recordKeyOf,
  replicaNodesOf,
  storedSiblingsOf,
  storedValuesOf,
} from './key-inspection.ts';
export { kindOfExportedLine } from './metadata-line.ts';
export { parseRecord } from './record-line.ts';
export { isHandingOver, nodeNames } from './ring/ring-status.ts';
export { describeVoided } from './voided-values.ts';
