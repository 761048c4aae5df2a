"""Write to a topic of Kafka, at least once or effectively once."""
