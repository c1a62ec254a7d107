"""The editors' sandbox: test clients, the robot, the acceptance book and the specifications."""
