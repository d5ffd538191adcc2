package topics

// Replicas is how many copies a topic of Create has, if its cluster has that many servers. So it outlives the loss of one.
const Replicas = 3
