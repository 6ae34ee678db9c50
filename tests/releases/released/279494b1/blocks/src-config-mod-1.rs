let mut config = quorate::Config::for_node("till-1", "/tmp/till-1");
config.cluster.shards = 4;
config.validate().unwrap();
