// The two halves of the name of a port, such as "parse.out".

export function nodeOf(port: string): string {
  return port.slice(0, port.lastIndexOf("."));
}

export function portOf(port: string): string {
  return port.slice(port.lastIndexOf(".") + 1);
}

/** The sender and the receiver of an edge, such as "parse.out -> delays.in". */
export function nodesOfEdge(edge: string): string[] {
  return edge.split(" -> ").map(nodeOf);
}
