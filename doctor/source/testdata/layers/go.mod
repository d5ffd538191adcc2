module example.com/layers
