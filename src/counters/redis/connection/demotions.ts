/** Tells the connections of this process that a server has become a replica. An idle connection would not notice. */
type DemotionListener = (node: string, replyError: string) => void;

/** One for each started RedisConnection. */
const listeners = new Set<DemotionListener>();

/** Returns a function that stops watching. */
export function watchDemotions(listener: DemotionListener): () => void {
  listeners.add(listener);
  return () => void listeners.delete(listener);
}

export function announceDemotion(node: string, replyError: string): void {
  for (const listener of listeners) listener(node, replyError);
}
